/**
 * Replaces the RDB file after FLUSHALL if there are save points, as Redis does, so that a restart cannot bring the
 * flushed keys back. The worker writes the file itself, before it releases the latches of the operation: no client then
 * sees the flush before it is durable, and a rewrite or a replica's snapshot need not end first. The file contains only
 * the function libraries, and what the same transaction or script has written after the flush.
 */
import { join } from 'node:path';
import { LiveView } from '../../../native-free-shm/snapshots/block-view.ts';
import { SAVE, SAVER } from '../../engine/stats/save-state.ts';
import { retainBlocks } from '../../env/file-system.ts';
import { type Files, removeQuietly } from '../../env/files.ts';
import { isAllocationFailure, isSystemError } from '../../env/thrown.ts';
import { RdbFileWriter } from '../../storage/files/rdb/rdb-file-writer.ts';
import { RdbOutput } from '../../storage/files/rdb/rdb-output.ts';
import { NO_EXPIRY } from '../../storage/keyspace/entry.ts';
import type { Keyspace } from '../../storage/keyspace/keyspace.ts';
import { RDB_OPCODE } from '../../storage/keyspace/rdb/rdb-types.ts';
import { RdbValueWriter } from '../../storage/keyspace/rdb/rdb-value-writer.ts';
import { STATE } from '../../storage/shard/shared-memory.ts';
import { hasNoDirectory } from './data-directory.ts';
import { auxFields, isSnapshotClaimed, type PersistenceDeps, type SnapshotDeps, temporaryName } from './snapshots.ts';

const ELEMENTS_PER_STEP = 1024;

export interface FlushSaveDeps extends Omit<PersistenceDeps, 'log'>, Pick<SnapshotDeps, 'changes' | 'libraries'> {
  /** The files of `host`, with each sync measured as a disk wait. */
  files: Files;
}

/**
 * Ends a save that contains the flushed keys, and replaces the RDB file if there are save points. The caller must hold
 * all latches. Returns null, or the reason why the file is still the old one.
 */
export function saveAfterFlush(deps: FlushSaveDeps): string | null {
  const { host, settings, access, saves } = deps;
  const isWanted = settings.text('save') !== '' && !hasNoDirectory(settings);
  // Without save points a SAVE may finish, because in Redis it would have done so before the flush.
  if (saves[SAVE.saver] === SAVER.background || (isWanted && saves[SAVE.saver] === SAVER.client)) {
    // The save either sees the flag, or has created its temporary file and then fails to rename it.
    saves[SAVE.superseded] = 1;
    removeQuietly(host.files, join(settings.path('dir'), temporaryName(settings, host.machine.pid)));
  }
  if (!isWanted) return null;
  if (!isSnapshotClaimed(saves, settings)) return 'the RDB file is not locked';
  try {
    replaceRdbFile(deps);
  } catch (error) {
    if (isSystemError(error) || isAllocationFailure(error)) return error.message;
    throw error;
  }
  saves[SAVE.lastSaveMs] = host.clock.wallMs();
  saves[SAVE.changesThen] = deps.changes();
  saves[SAVE.failed] = 0;
  if ((access.stateBits() & STATE.saveFailed) !== 0) access.setState(STATE.saveFailed, false);
  return null;
}

function replaceRdbFile({ host, files, settings, access, libraries }: FlushSaveDeps): void {
  const directory = settings.path('dir');
  const path = join(directory, settings.path('dbfilename'));
  const file = new RdbFileWriter(files, join(directory, temporaryName(settings, `${host.machine.pid}-flush`)));
  const release = retainBlocks(host.files, path);
  try {
    const output = new RdbOutput(file, settings.flag('rdbcompression'), settings.flag('rdbchecksum'));
    for (const [name, value] of auxFields(host, access)) output.aux(name, value);
    for (const code of libraries()) output.library(code);
    for (const ks of access.spaces) writeKeys(ks, output);
    output.end();
    file.finish(directory, path);
  } catch (error) {
    file.abandon();
    throw error;
  } finally {
    void release();
  }
}

function writeKeys(ks: Keyspace, output: RdbOutput): void {
  const { out } = output;
  const value = new RdbValueWriter(new LiveView(ks.arena), out, ks.compressor?.decoder);
  for (let db = 0; db < ks.databases; db++) {
    if (ks.count(db) === 0) continue;
    output.selectDb(db, ks.count(db), ks.expiries.count(db));
    ks.forEach(db, (entry) => {
      value.entry(entry);
      if (value.expiry !== NO_EXPIRY) {
        out.byte(RDB_OPCODE.expireTimeMs);
        out.millis(value.expiry);
      }
      value.writeType();
      out.string(value.keyBuf, value.keyStart, value.keyEnd);
      value.begin();
      while (value.step(ELEMENTS_PER_STEP)) output.flushIfLarge();
      output.flushIfLarge();
    });
  }
}
