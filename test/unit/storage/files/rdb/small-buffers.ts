/**
 * Reads RDB data through buffers of a few bytes, so that a buffer boundary falls inside every length, string and value.
 */
import { expect } from 'vitest';
import { BroadcastPipe, createPipeMemory } from '../../../../../native-free-shm/sync/broadcast-pipe.ts';
import { runToEnd } from '../../../../../src/env/pauses.ts';
import { checkRdbFile } from '../../../../../src/storage/files/rdb/rdb-check.ts';
import { loadSteps, WAITS } from '../../../../../src/storage/files/rdb/rdb-load.ts';
import { RdbPipeReader } from '../../../../../src/storage/files/rdb/rdb-pipe-reader.ts';
import { surveyRdb } from '../../../../../src/storage/files/rdb/rdb-survey.ts';
import { valueValidator } from '../../../../../src/tools/check/file-tasks.ts';
import { joined, TAIL_BYTES } from '../../../../support/module-payloads.ts';
import { InProcess, WITH_DEBUG } from '../../../commands/in-process.ts';
import { load, loadDeps, must, SAVED, stateOf } from '../stored-state.ts';
import { filesWith } from './rdb-in-process.ts';

const BUFFER_SIZES = [1, 2, 3, 5, 8, 13, 37, 257];

const target = new InProcess({ shards: 3, arenaBytes: 2 ** 26, settings: WITH_DEBUG });
const validateValue = valueValidator();

/** Loads a snapshot as a replica does from its socket, where the bytes arrive in chunks of `chunkBytes`. */
export function loadFromPipe(server: InProcess, snapshot: Buffer, chunkBytes: number): void {
  const pipe = new BroadcastPipe(createPipeMemory(1, 256));
  const reader = new RdbPipeReader(pipe, 0, { part: 0, of: 1 }, () => {});
  let sent = 0;
  for (const step of loadSteps(reader, loadDeps(server))) {
    if (step === WAITS) sent += pipe.write(snapshot.subarray(0, sent + chunkBytes), sent);
    if (sent === snapshot.length) pipe.end();
  }
}

function stateAfter(loadInto: () => void): Map<string, string> {
  must(target, 'FLUSHALL');
  loadInto();
  return stateOf(target);
}

/**
 * Asserts that the buffer size does not affect the RDB readers used by startup, diskless sync and `skein check`.
 * Returns the state of the loaded keys.
 */
export function expectSameThroughSmallBuffers(snapshot: Buffer, sizes = BUFFER_SIZES): Map<string, string> {
  const files = filesWith(snapshot);
  const fromFile = () => stateAfter(() => load(target, files));
  const survey = () => runToEnd(surveyRdb(files, SAVED, validateValue));
  const [state, surveyed] = [fromFile(), survey()];
  for (const bytes of sizes) {
    files.readAheadBytes = () => bytes;
    const fromPipe = stateAfter(() => loadFromPipe(target, snapshot, bytes));
    expect(fromPipe, `a pipe with chunks of ${bytes} bytes`).toEqual(state);
    expect(fromFile(), `a file with a buffer of ${bytes} bytes`).toEqual(state);
    expect(survey(), `a check with a buffer of ${bytes} bytes`).toEqual(surveyed);
    runToEnd(checkRdbFile(files, SAVED));
  }
  return state;
}

/** Runs `expectSameThroughSmallBuffers` on a file whose only value is that of a DUMP payload. */
export function expectPayloadThroughSmallBuffers(payload: Buffer): void {
  const [type, value] = [payload.subarray(0, 1), payload.subarray(1, -TAIL_BYTES)];
  const snapshot = joined(Buffer.from('REDIS0012'), type, Buffer.from('\x01k'), value, 'ff', Buffer.alloc(8));
  expect(expectSameThroughSmallBuffers(snapshot).size).toBe(1);
}
