import { expect, test } from 'vitest';
import { AclLog, createAclLog, type Refusal } from '../../../../src/engine/acl/acl-log.ts';

const GET: Refusal = { reason: 'command', context: 'toplevel', object: 'get', user: 'alice', client: 'id=1' };

const shown = (log: AclLog) => log.newest(100).map(({ object, count, id }) => `${object} ${count} #${id}`);

test('identical denials within a minute are merged into one entry, which becomes the newest', () => {
  const memory = createAclLog();
  const [log, other] = [new AclLog(memory), new AclLog(memory)];
  log.add(GET, 1000, 128);
  log.add({ ...GET, object: 'set' }, 2000, 128);
  other.add({ ...GET, client: 'id=2' }, 3000, 128);
  expect(shown(log)).toEqual(['get 2 #0', 'set 1 #1']);
  expect(log.newest(1)).toEqual([{ ...GET, client: 'id=2', id: 0, count: 2, firstMs: 1000, lastMs: 3000 }]);
  log.add({ ...GET, context: 'lua' }, 3000, 128);
  log.add(GET, 70_000, 128);
  expect(shown(other)).toEqual(['get 1 #3', 'get 1 #2', 'get 2 #0', 'set 1 #1']);
});

test('the oldest entries are dropped when the log is full', () => {
  const log = new AclLog(createAclLog());
  for (let i = 0; i < 10; i++) log.add({ ...GET, object: `k${i}` }, i, 3);
  expect(shown(log)).toEqual(['k9 1 #9', 'k8 1 #8', 'k7 1 #7']);
  log.reset();
  expect(shown(log)).toEqual([]);
  log.add(GET, 0, 0);
  expect(shown(log)).toEqual([]);
  log.add({ ...GET, object: 'x'.repeat(5000) }, 0, 1);
  expect(log.newest(1)[0].object).toBe('x'.repeat(512));
});
