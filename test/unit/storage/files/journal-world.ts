/** An in-memory data set with journals, set up as in a server, for recovery tests. */

import { replaceFile } from '../../../../src/env/files.ts';
import { sleep } from '../../../../src/env/pauses.ts';
import { systemRandom } from '../../../../src/env/random.ts';
import { formatManifest, incrementFileName, manifestFileName } from '../../../../src/storage/files/aof-manifest.ts';
import { createCommitLog } from '../../../../src/storage/files/commit-log-file.ts';
import {
  createDataSet,
  type DataSet,
  type DataSetLocation,
  readDataSet,
  readShardManifest,
  shardDirectory,
} from '../../../../src/storage/files/data-set.ts';
import { beginIncrement, prepareIncrement } from '../../../../src/storage/files/journal-file.ts';
import { recoverShards, startOf } from '../../../../src/storage/files/recovery.ts';
import { replaySteps } from '../../../../src/storage/files/replay.ts';
import { Committer } from '../../../../src/storage/journal/committer.ts';
import { Journal, publishTransaction } from '../../../../src/storage/journal/journal.ts';
import { JournalControl } from '../../../../src/storage/journal/journal-control.ts';
import {
  createJournalMemory,
  type JournalMemory,
  openJournal,
  POLICY,
  type Policy,
} from '../../../../src/storage/journal/journal-memory.ts';
import type { MemoryFiles } from '../journal/memory-files.ts';

const PREFIX = 'appendonly.aof';

export function placeIn(files: MemoryFiles): DataSetLocation {
  return { files, random: systemRandom, parent: '/data', directory: '/data/aof', prefix: PREFIX };
}

export const incrementPath = (shard: number, sequence = 1): string =>
  `/data/aof/shard-${shard}/${PREFIX}.${sequence}.incr.aof`;

export class JournalWorld {
  readonly files: MemoryFiles;
  readonly place: DataSetLocation;
  readonly dataSet: DataSet;
  readonly memory: JournalMemory;
  readonly journals: Journal[];
  readonly control: JournalControl;
  readonly committer: Committer;
  readonly warnings: string[] = [];
  /** Replayed records by shard, as texts. */
  readonly replayed: string[][];
  nowMs = 0;
  /** True while a rotation holds the latches, so that nothing can be appended. */
  inRotation = false;
  private sequence: number;

  /** Recovers the data set in `files`, or creates a data set with `shards` shards if there is none. */
  constructor(files: MemoryFiles, shards: number, policy: Policy = POLICY.everysec, loadTruncated = true) {
    this.files = files;
    this.place = placeIn(files);
    this.dataSet = readDataSet(this.place) ?? createDataSet(this.place, shards);
    this.sequence = Math.max(...readShardManifest(this.place, 0).increments.map((file) => file.sequence));
    const warn = (text: string): void => void this.warnings.push(text);
    const recovered = recoverShards(this.place, this.dataSet, { loadTruncated, warn });
    this.replayed = recovered.map(({ files: shardFiles }) => {
      const records: string[] = [];
      const steps = replaySteps(files, shardFiles, {
        apply: (db, args) => {
          records.push([db, ...Array.from({ length: args.count }, (_, i) => args.text(i))].join(' '));
          return true;
        },
        progress: () => {},
      });
      while (!steps.next().done);
      return records;
    });
    this.memory = createJournalMemory(this.dataSet.shards, { blockBytes: 256, chainBytes: 256 * 1024 });
    for (const shard of recovered) openJournal(this.memory, shard.shard, startOf(shard, policy));
    this.journals = recovered.map((_, shard) => new Journal(this.memory, shard, files));
    this.control = new JournalControl(this.memory);
    this.committer = new Committer({
      sleep,
      memory: this.memory,
      files,
      clock: { wallMs: () => this.nowMs, monotonicMs: () => this.nowMs, uptimeMs: () => this.nowMs },
      ring: () => {},
      report: () => {},
    });
  }

  /**
   * Appends one atomic unit: the record `SET <key> <value>` in each of `shards`, as one transaction if there are
   * several shards.
   */
  unit(shards: readonly number[], key: string, value: string): void {
    for (const shard of shards) {
      const journal = this.journals[shard];
      journal.begin(this.nowMs + 1);
      journal.command(0, 3);
      journal.argText('SET');
      journal.argText(key);
      journal.argText(value);
    }
    publishTransaction(shards.map((shard) => this.journals[shard]));
  }

  /** Creates the file of the commit log and the flush log, and puts it into use. */
  withLogs(): this {
    const fd = createCommitLog(this.place);
    this.files.syncData(fd);
    this.files.syncDirectory(this.place.directory);
    this.control.useCommitLog(fd);
    return this;
  }

  /** Switches all journals to their next increment files, as at the start of a rewrite. */
  rotate(): void {
    const { files, place } = this;
    const shards = this.journals.length;
    const sequence = this.sequence + 1;
    const named = Array.from({ length: sequence }, (_, i) => ({
      name: incrementFileName(PREFIX, i + 1),
      sequence: i + 1,
    }));
    const fds = this.journals.map((_, shard) =>
      prepareIncrement({ files, directory: shardDirectory(place, shard), prefix: PREFIX, sequence }),
    );
    for (let shard = 0; shard < shards; shard++) files.syncDirectory(shardDirectory(place, shard));
    const rotated = this.control.rotateJournals(
      this.journals,
      (shard, start) => beginIncrement(place, fds[shard], { shard, shards, start }),
      (shard) => {
        this.inRotation = true;
        const manifest = formatManifest({ base: null, increments: named });
        replaceFile(files, shardDirectory(place, shard), manifestFileName(PREFIX), manifest);
        this.inRotation = false;
      },
    );
    if (rotated?.rotated !== shards) throw new Error('the journals cannot be rotated');
    this.sequence = sequence;
    for (const fd of [...rotated.oldFds, ...fds]) files.syncData(fd);
    this.control.endRotation(rotated.heads);
  }

  /** Advances the clock by a second and runs the everysec sync. */
  tick(): void {
    this.nowMs += 1000;
    this.committer.tick();
  }

  /** Runs a sync as `always` requests it. */
  sync(): void {
    this.control.requestSync();
    this.committer.tick();
  }
}
