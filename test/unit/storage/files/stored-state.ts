/** Captures the observable state of an in-process server's keys, and saves and restores it in each supported way. */

import type { RecordWriter } from '../../../../src/engine/api/records/record-writer.ts';
import { recordValue } from '../../../../src/engine/api/records/value-record.ts';
import { createSaveState } from '../../../../src/engine/stats/save-state.ts';
import type { Files } from '../../../../src/env/files.ts';
import { processHost } from '../../../../src/env/process-host.ts';
import { runSave } from '../../../../src/server/persistence/background-save.ts';
import { type RdbLoadDeps, rdbLoadSteps } from '../../../../src/storage/files/rdb/rdb-load.ts';
import type { SavedUsage } from '../../../../src/storage/files/snapshot-writer.ts';
import { FIRST_WORKER, SHARD_F64 } from '../../../../src/storage/shard/shared-memory.ts';
import { decodeReply, type Reply, ReplyError } from '../../../support/reply-reader.ts';
import type { InProcess, JournalRecord } from '../../commands/in-process.ts';
import { MemoryFiles } from '../journal/memory-files.ts';

const DIRECTORY = 'directory';
const FILE = 'dump.rdb';
/** Where `save` leaves its file. */
export const SAVED = `${DIRECTORY}/${FILE}`;
/** The node layout of a stream is not part of its state. */
export const LEFT_OUT_OF_SNAPSHOTS: ReadonlySet<Reply> = new Set(['radix-tree-keys', 'radix-tree-nodes']);
/** The format of Redis 7.0 does not store a consumer's active time. */
export const LEFT_OUT: ReadonlySet<Reply> = new Set([...LEFT_OUT_OF_SNAPSHOTS, 'active-time']);
/** Journals, like those of Redis, do not store a consumer's seen time either. */
export const LEFT_OUT_OF_JOURNALS: ReadonlySet<Reply> = new Set([...LEFT_OUT, 'seen-time']);
const WHOLE_KEYSPACE: ReadonlySet<string> = new Set(['swapdb', 'flushdb', 'flushall']);

export function call(server: InProcess, ...words: (string | number | Buffer)[]): Reply {
  return decodeReply(Buffer.from(server.run(...words), 'latin1'));
}

/** Works like `call`, but throws on an error reply. */
export function must(server: InProcess, ...words: (string | number | Buffer)[]): Reply {
  const reply = call(server, ...words);
  if (reply instanceof ReplyError) throw new Error(`${words.join(' ').slice(0, 200)}: ${reply.message}`);
  return reply;
}

/** A reply without the fields that are left out, and their values. */
function withoutFields(reply: Reply, names: ReadonlySet<Reply>): Reply {
  if (!Array.isArray(reply)) return reply;
  return reply
    .filter((_, i) => !names.has(reply[i]) && !names.has(reply[i - 1]))
    .map((item) => withoutFields(item, names));
}

/** Returns the commands that inspect a key, in Redis too. The last one fails for all types but streams. */
export function questionsAbout(key: string): string[][] {
  return [
    ['TYPE', key],
    ['PEXPIRETIME', key],
    ['DEBUG', 'DIGEST-VALUE', key],
    ['XINFO', 'STREAM', key, 'FULL', 'COUNT', '0'],
  ];
}

/** Returns the replies as text, without the fields in `leftOut`. */
export function stateFrom(answers: readonly Reply[], leftOut: ReadonlySet<Reply>): string {
  // Errors count as equal, so a refused DEBUG would hide every difference between the values.
  for (const answer of answers)
    if (answer instanceof ReplyError && answer.message.includes('DEBUG command not allowed'))
      throw new Error(answer.message);
  const facts = answers.map((answer) => (answer instanceof ReplyError ? null : withoutFields(answer, leftOut)));
  return JSON.stringify(facts, (_, value) => (typeof value === 'bigint' ? String(value) : value));
}

/** Returns everything that commands can see of a key in the selected database, except the fields in `leftOut`. */
export function stateOfKey(server: InProcess, key: string, leftOut = LEFT_OUT): string {
  const facts = questionsAbout(key).map((words) => call(server, ...words));
  if (facts[0] === 'hash') {
    const fields = (must(server, 'HKEYS', key) as string[]).sort();
    // The last fields may have expired without being removed yet.
    facts.push(fields, fields.length > 0 ? must(server, 'HPEXPIRETIME', key, 'FIELDS', fields.length, ...fields) : 0);
  }
  return stateFrom(facts, leftOut);
}

/** Returns true for a hash whose fields have all expired. As in Redis, reading the fields removes such a key. */
function isExpiredHash(server: InProcess, key: string): boolean {
  return must(server, 'TYPE', key) === 'hash' && (must(server, 'HKEYS', key) as string[]).length === 0;
}

/** The state of every key: `db key` → state. */
export function stateOf(server: InProcess, leftOut = LEFT_OUT): Map<string, string> {
  const states = new Map<string, string>();
  for (let db = 0; db < server.shared.databases; db++) {
    must(server, 'SELECT', db);
    for (const key of (must(server, 'KEYS', '*') as string[]).sort())
      if (!isExpiredHash(server, key)) states.set(`${db} ${key}`, stateOfKey(server, key, leftOut));
  }
  must(server, 'SELECT', 0);
  return states;
}

/** A snapshot of all shards, as SAVE and BGREWRITEAOF write it. */
export function save(server: InProcess, usage: SavedUsage | null = null): MemoryFiles {
  const { shared, access } = server;
  const files = new MemoryFiles();
  const databases = Array.from({ length: shared.databases }, (_, db) => db);
  for (const snapshot of access.snapshots) snapshot.begin();
  const { errorText } = runSave(
    { ...processHost, files },
    {
      shared,
      thread: FIRST_WORKER + 1,
      writer: 0,
      file: { shards: access.spaces.map((_, i) => i), directory: DIRECTORY, workingName: 'temp.rdb', finalName: FILE },
      roots: access.spaces.map((space) => databases.map((db) => space.root(db))),
      expiries: access.spaces.map((space) => databases.map((db) => space.expiries.count(db))),
      saves: createSaveState(0),
      rules: '',
      libraries: [],
      usage,
      packs: true,
      dialect: 'skein',
      withChecksum: true,
      syncsIncrementally: true,
      aux: [],
    },
  );
  if (errorText !== '') throw new Error(errorText);
  return files;
}

/**
 * Loads a file into an empty server as two threads would, each skipping the other's shards. Throws DamageError if it is
 * rejected.
 */
export function load(server: InProcess, files: Files, path = SAVED): void {
  for (const part of [0, 1]) {
    const steps = rdbLoadSteps(path, { ...loadDeps(server), files, owns: (shard) => shard % 2 === part });
    while (!steps.next().done);
  }
}

/** Returns the dependencies of a single thread that loads all shards of `server`, expired keys included. */
export function loadDeps(server: InProcess): RdbLoadDeps {
  const { spaces, latches, shardOfSlot } = server.access;
  return {
    files: new MemoryFiles(),
    spaces,
    shardOfSlot,
    latches,
    hasher: spaces[0].hasher,
    owns: () => true,
    nowMs: 0,
    clockMs: server.nowMs,
    library() {},
    progress() {},
  };
}

/** Returns the records that rebuild the current data, as a command that copies whole values writes them. */
export function recordsOf(server: InProcess): JournalRecord[] {
  const records: JournalRecord[] = [];
  server.access.spaces.forEach((space, shard) => {
    const words = (): string[] => records[records.length - 1].words;
    const journal = {
      argText: (text: string) => void words().push(text),
      arg: (buf: Buffer, start: number, end: number) => void words().push(buf.toString('latin1', start, end)),
      argNumber: (n: number) => void words().push(String(n)),
    };
    for (let db = 0; db < space.databases; db++) {
      const start = (): RecordWriter => {
        records.push({ shard, db, words: [] });
        return journal as unknown as RecordWriter;
      };
      space.forEach(db, (h) => recordValue(start, space, h, true));
    }
  });
  return records;
}

/** Replays records as at startup, with the clock stopped. No record may fail. */
export function replay(server: InProcess, records: readonly JournalRecord[]): void {
  const { nowMs } = server;
  server.nowMs = 0;
  for (const { f64 } of server.access.headers) f64[SHARD_F64.newestMs] = 0;
  for (const { shard, db, words } of records) {
    // SWAPDB, FLUSHDB and FLUSHALL are recorded in every shard's journal, so replay only the copy from shard 0.
    if (shard > 0 && WHOLE_KEYSPACE.has(words[0].toLowerCase())) continue;
    must(server, 'SELECT', db);
    must(server, ...words);
  }
  must(server, 'SELECT', 0);
  server.nowMs = nowMs;
}
