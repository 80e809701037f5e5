import { expect, test } from 'vitest';
import { STATE } from '../../../../src/storage/shard/shared-memory.ts';
import { WorkerRig } from './worker-rig.ts';

const POP = "return redis.call('RPOP', 'jobs')";
const WRITES: Record<string, string[][]> = {
  'a write': [['RPOP', 'jobs']],
  'a blocking pop': [['BRPOP', 'jobs', '1']],
  'a script': [['EVAL', POP, '0']],
  'a script with flags': [['EVAL', `#!lua\n${POP}`, '1', 'jobs']],
  'a transaction': [['MULTI'], ['RPOP', 'jobs'], ['EXEC']],
  'a script in a transaction': [['MULTI'], ['EVAL', POP, '0'], ['EXEC']],
  'a request with a number': [
    ['CLIENT', 'ONCE', 'session', '1'],
    ['RPOP', 'jobs'],
  ],
};

test.each(Object.keys(WRITES))('%s waits during a shutdown, and runs if the shutdown fails', (name) => {
  const rig = new WorkerRig({ workers: 1 });
  const [worker] = rig.workers;
  const [writer, reader] = [worker.connect(), worker.connect()];
  worker.send(writer, 'RPUSH', 'jobs', 'first');
  worker.access.setState(STATE.shuttingDown, true);
  const replies = WRITES[name].map((words) => worker.send(writer, ...words));
  expect(replies.pop()).toBeNull();
  for (const reply of replies) expect(reply).toMatch(/^\+/);
  rig.poll();
  expect(worker.send(reader, 'LLEN', 'jobs')).toBe(':1\r\n');
  worker.access.setState(STATE.shuttingDown, false);
  rig.poll();
  expect(writer.replies.at(-1)).toContain('first');
});
