/** A failed lookup of a data file stops the startup. The server must not take the file for absent, and replace it. */
import { globSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, expect, test } from 'vitest';
import { describeWith } from '../../support/describe-with.ts';
import { SKEIN } from '../../support/server-command.ts';
import { type Options, ServerGroup, ServerProcess } from '../../support/server-process.ts';
import { describeSkein } from './data-files.ts';

const servers = new ServerGroup();
afterEach(() => servers.removeAll());

const LOOKUPS = 'access,faccessat,faccessat2,statx,newfstatat';
const AOF = { appendonly: 'yes', appendfsync: 'always' };

describeSkein('EIO while looking up', () => {
  describeWith(['strace'], 'a file', () => {
    test.each<[string, Options]>([
      ['dump.rdb', {}],
      ['appendonlydir/skein.manifest', AOF],
      ['appendonlydir/skein.commits', AOF],
      ['nodes.conf', { 'cluster-enabled': 'yes' }],
    ])('%s', async (name, options) => {
      const start = { options, skeinOptions: { workers: 1, shards: 2, 'io-backend': 'node' } };
      const first = await servers.start({ ...start, command: SKEIN });
      await (await first.connect()).must('SAVE');
      await first.kill();
      const { directory } = first;
      const contents = () => globSync(join(directory, name)).map((path) => readFileSync(path, 'latin1'));
      const before = contents();

      const fault = ['-P', join(directory, name), '-e', `trace=${LOOKUPS}`, '-e', `inject=${LOOKUPS}:error=EIO`];
      // With -D the server remains the child process, so that it is the one that a failed test kills.
      const args = ['-D', '-f', '-qq', '-o', '/dev/null', ...fault, SKEIN.program, ...SKEIN.args];
      const command = { ...SKEIN, program: 'strace', args };
      const second = servers.add(await ServerProcess.spawn({ ...start, command, directory }));
      expect(await second.ready()).toBe(false);
      expect((await second.exit()).code).toBe(1);
      expect(second.log()).toMatch(new RegExp(`EIO.*${name}`));
      expect(contents()).toEqual(before);
    });
  });
});
