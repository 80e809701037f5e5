import { expect, onTestFinished, test, vi } from 'vitest';
import { ALLOWED, deniedArgument, findDenial } from '../../../../src/engine/api/session/permission.ts';
import { COMMANDS } from '../../../../src/features/list.ts';
import { Args } from '../../../../src/resp/args.ts';
import { InProcess } from '../../commands/in-process.ts';

test('the keys of a request are checked when the system has no memory for an array', () => {
  const server = new InProcess();
  server.run('ACL', 'SETUSER', 'app', 'on', 'nopass', '+@all', '~own:*');
  const user = server.server.users.find('app')!;
  const requests = ['MSET own:1 a own:2 b', 'MSET own:1 a other b', 'ZUNIONSTORE own:1 2 own:2 other'].map((line) =>
    Args.ofList(line.split(' ')),
  );
  onTestFinished(() => void vi.unstubAllGlobals());
  vi.stubGlobal('Int32Array', function refuse() {
    throw new RangeError('Array buffer allocation failed');
  });
  const denials = requests.map((args) => findDenial(user, COMMANDS.lookupOwn(args)!, args, 0));
  vi.unstubAllGlobals();
  expect(denials[0]).toBe(ALLOWED);
  expect(denials.slice(1).map(deniedArgument)).toEqual([3, 4]);
});
