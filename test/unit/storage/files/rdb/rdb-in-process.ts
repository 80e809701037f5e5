/** Loads an in-memory RDB file into a server without sockets, in the same way as startup and `skein check`. */
import { OPEN } from '../../../../../src/env/files.ts';
import { type RdbLoaded, rdbLoadSteps } from '../../../../../src/storage/files/rdb/rdb-load.ts';
import { surveyRdb } from '../../../../../src/storage/files/rdb/rdb-survey.ts';
import { skipRdbValue } from '../../../../../src/storage/keyspace/data-type-table.ts';
import { InProcess } from '../../../commands/in-process.ts';
import { MemoryFiles } from '../../journal/memory-files.ts';

const PATH = 'directory/dump.rdb';
const SHARDS = 3;

function run<T>(steps: Generator<unknown, T, void>): T {
  let step = steps.next();
  while (!step.done) step = steps.next();
  return step.value;
}

/** A file system with one file, `directory/dump.rdb`. */
export function filesWith(content: Buffer): MemoryFiles {
  const files = new MemoryFiles();
  const fd = files.open(PATH, OPEN.create);
  files.writeAt(fd, content, 0, content.length, 0);
  files.close(fd);
  return files;
}

/** Scans the file as `skein check` does. */
export function survey(content: Buffer): void {
  run(surveyRdb(filesWith(content), PATH, skipRdbValue));
}

/** Loads the file as two threads do. */
export function load(content: Buffer): { server: InProcess; loaded: RdbLoaded } {
  const files = filesWith(content);
  const server = new InProcess({ shards: SHARDS, arenaBytes: 2 ** 26 });
  const { spaces, latches, shardOfSlot } = server.access;
  const library = (code: string): void => server.server.scripting.storeLibrary(Buffer.from(code, 'latin1'));
  const parts = [0, 1].map((thread) =>
    run(
      rdbLoadSteps(PATH, {
        files,
        spaces,
        shardOfSlot,
        latches,
        hasher: spaces[0].hasher,
        owns: (shard) => shard % 2 === thread,
        nowMs: server.nowMs,
        clockMs: server.nowMs,
        library,
        progress() {},
      }),
    ),
  );
  return { server, loaded: parts[0] };
}
