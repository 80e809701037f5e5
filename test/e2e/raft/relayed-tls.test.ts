import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, expect, test } from 'vitest';
import { makeCertificate, writeCertificate } from '../../support/certificates.ts';
import { freePort } from '../../support/free-port.ts';
import { AUTHORITY, connectTls, tlsClient, tlsOptions } from '../../support/tls-server.ts';
import { ClientGroup, errorLike, PATIENT } from './client-group.ts';
import { ask } from './raft-group.ts';

const group = new ClientGroup();
const directory = mkdtempSync(join(tmpdir(), 'skein-renewal-'));
afterAll(async () => {
  await group.removeAll();
  rmSync(directory, { recursive: true });
});

test('with tls-cluster, commands reach the leader at its TLS port', async () => {
  const [first, second] = [
    await tlsOptions(writeCertificate(directory, makeCertificate('node', AUTHORITY))),
    await tlsOptions(),
  ];
  const common = { ...PATIENT, 'raft-election-timeout': 10_000, 'tls-cluster': 'yes' };
  const busPort = await freePort();
  const leader = await group.add({ ...common, ...first, 'raft-port': busPort });
  const follower = await group.add({ ...common, ...second, 'raft-join': `127.0.0.1:${first['tls-port']}` });
  await group.untilVoters(2);
  const client = await tlsClient(second['tls-port']);
  const value = '0123456789'.repeat(30_000);
  await client.must('SET', 'a', value);
  const replies = await client.pipeline(Array.from({ length: 60 }, () => ['GET', 'a']));
  expect(replies.every((reply) => reply === value)).toBe(true);
  expect(await ask(leader, 'CLIENT', 'LIST', 'LIB-NAME', 'skein-relay')).toContain(
    `laddr=127.0.0.1:${first['tls-port']}`,
  );
  client.close();

  // A user without a password who is authenticated by a client certificate is accepted only if the leader also trusts
  // certificates.
  for (const node of [leader, follower]) await ask(node, 'ACL', 'SETUSER', 'client', 'on', '~*', '+@all');
  await ask(follower, 'CONFIG', 'SET', 'tls-auth-clients-user', 'CN');
  const certified = await tlsClient(second['tls-port']);
  expect(await certified.call('INCR', 'n')).toEqual(errorLike(/^NOPERM The leader has no enabled user 'client'/));
  await ask(leader, 'CONFIG', 'SET', 'tls-auth-clients-user', 'CN');
  expect(await certified.call('INCR', 'n')).toBe(1);
  certified.close();

  // The Raft port must also reload renewed certificate files.
  await ask(leader, 'CONFIG', 'SET', 'tls-auto-reload-interval', 1);
  const renewed = makeCertificate('renewed', AUTHORITY);
  writeCertificate(directory, { ...renewed, name: 'node' });
  await group.until('the new certificate', async () => {
    const socket = await connectTls(busPort);
    const name = socket.getPeerCertificate().subject.CN;
    socket.destroy();
    return name === 'renewed';
  });
});
