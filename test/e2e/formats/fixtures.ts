/**
 * The format fixtures: for each version of each stored format, a directory that a server of that version has written.
 * `fixtures/<name>.tar.gz` contains the directory, and in REPLIES_FILE what that server replied to reads of its data.
 * write-fixture.ts creates the fixture of a new version. Never write an existing one again.
 */
import { join } from 'node:path';
import type { Command, RespClient } from '../../support/resp-client.ts';
import type { Options } from '../../support/server-process.ts';

export type Kind = 'aof' | 'commit-log' | 'flush-log' | 'rdb' | 'graphs' | 'raft' | 'cluster' | 'archive';

export interface Fixture {
  /** The commit whose server has written the files. */
  readonly commit: string;
  readonly kind: Kind;
  /** A file of the fixture, and the bytes in it that identify the version. */
  readonly mark: readonly [path: string, bytes: string | Buffer];
}

/** Reads with their replies in RESP, as latin1 text. */
export type Replies = [read: Command, reply: string][];

export const REPLIES_FILE = 'replies.json';

const aof = (commit: string, version: number): Fixture => ({
  commit,
  kind: 'aof',
  mark: ['appendonlydir/shard-0/appendonly.aof.2.incr.aof', `#SKEIN-AOF ${version} `],
});
const raft = (commit: string, version: number): Fixture => ({
  commit,
  kind: 'raft',
  mark: ['raft/identity', `"format":${version}`],
});
/** The last byte of a module id is the version. */
const bloom = (commit: string, version: number): Fixture => ({
  commit,
  kind: 'rdb',
  mark: ['dump.rdb', Buffer.from(`4a47a29c1968980${version}`, 'hex')],
});

/** Two more fixtures have their own tests: ../raft/format-1, and skein.manifest 2 in ../migrate/format-2. */
export const FIXTURES: Readonly<Record<string, Fixture>> = {
  'aof-1': aof('1674f9d9', 1),
  'aof-2': aof('0ef0a068', 2),
  'aof-3': aof('20a7ddea', 3),
  'commit-log-1': { commit: '486edbe5', kind: 'commit-log', mark: ['appendonlydir/skein.commits', 'SKC1'] },
  'flush-log-1': { commit: 'e05807d6', kind: 'flush-log', mark: ['appendonlydir/skein.commits', 'SKF1'] },
  'rdb-first': { commit: '1674f9d9', kind: 'rdb', mark: ['dump.rdb', 'REDIS0010'] },
  'rdb-all-types': { commit: '89eca079', kind: 'rdb', mark: ['dump.rdb', 'REDIS00'] },
  'bloom-1': bloom('4daa0520', 1),
  'bloom-2': bloom('f6c97ec6', 2),
  'graphs-1': { commit: '8935b1db', kind: 'graphs', mark: ['dump.rdb', 'REDIS00'] },
  'raft-2': raft('e569c7e7', 2),
  'raft-3': raft('61146acd', 3),
  'raft-4': raft('ce04468b', 4),
  'raft-5': raft('5940a09f', 5),
  'raft-6': raft('39e8c1d2', 6),
  'raft-7': raft('a481af48', 7),
  'nodes-conf': { commit: '6a29ae0e', kind: 'cluster', mark: ['nodes.conf', 'vars currentEpoch'] },
  'archive-1': { commit: '781af301', kind: 'archive', mark: ['archive/timeline-000001/timeline.json', 'crc32'] },
};

const SMALL: Options = { workers: 2, shards: 2, save: '' };
const WITH_AOF: Options = { ...SMALL, appendonly: 'yes', appendfsync: 'always' };

/** The settings with which a fixture is written and opened. Raft also needs a free `raft-port`. */
export const SETTINGS: Readonly<Record<Kind, Options>> = {
  aof: WITH_AOF,
  'commit-log': WITH_AOF,
  'flush-log': { ...WITH_AOF, appendfsync: 'everysec' },
  rdb: { ...SMALL, appendonly: 'no' },
  graphs: { ...SMALL, appendonly: 'no' },
  raft: { ...SMALL, raft: 'yes' },
  cluster: { ...WITH_AOF, 'cluster-enabled': 'yes' },
  archive: { ...SMALL, appendonly: 'no' },
};

export const fixturePath = (name: string): string => join(import.meta.dirname, 'fixtures', `${name}.tar.gz`);

/** Runs the reads in order, and returns them with their replies. */
export async function repliesTo(client: RespClient, reads: readonly Command[]): Promise<Replies> {
  const replies = await client.pipelineRaw(reads);
  return reads.map((read, i) => [read, replies[i].toString('latin1')]);
}
