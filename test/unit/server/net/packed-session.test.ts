import { expect, test } from 'vitest';
import { packSession, unpackSession } from '../../../../src/server/net/packed-session.ts';
import { InProcess } from '../../commands/in-process.ts';

test('a session that moves to another worker keeps the user of its certificate apart from its current user', () => {
  const inProcess = new InProcess();
  const { server, session } = inProcess;
  const move = () => unpackSession(server, structuredClone(packSession(session)));
  expect(move().certifiedUser).toBe(null);
  inProcess.run('ACL', 'SETUSER', 'ann', 'on');
  session.certifiedUser = server.users.find('ann');
  const { user, certifiedUser } = move();
  expect([user.name, certifiedUser?.name]).toEqual(['default', 'ann']);
});
