/** Tests DiskReserve on a real file, with a simulated disk size and clock. */
import { mkdtempSync, rmSync, statSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { processHost } from '../../../../src/env/process-host.ts';
import { DiskReserve } from '../../../../src/features/raft/node/disk-reserve.ts';

const MB = 2 ** 20;

let directory: string;
let nowMs: number;
/** The free disk space that the OS reports, plus the size of the reserve file. */
let roomBytes: number;
let reserve: DiskReserve;

const fileBytes = (): number => statSync(`${directory}/reserve`).size;

/** Lets time pass until the reserve checks the disk. With `isSaving`, a snapshot is being written all that time. */
async function check(isSaving = false): Promise<void> {
  for (let i = 0; i < 6; i++) {
    nowMs += 100;
    if (isSaving) reserve.lend();
    await reserve.runMaintenance();
  }
}

beforeEach(async () => {
  directory = mkdtempSync(join(tmpdir(), 'skein-reserve-'));
  nowMs = 0;
  roomBytes = 100 * MB;
  const sizes = { logBytes: () => MB, snapshotBytes: () => 3 * MB, freeBytes: async () => roomBytes - fileBytes() };
  reserve = new DiskReserve({ host: processHost, directory, ...sizes, nowMs: () => nowMs, log() {}, warn() {} });
  await reserve.start();
  await check();
});

afterEach(() => rmSync(directory, { recursive: true }));

test('on a full disk, the reserve file releases space for a snapshot and reclaims it afterwards', async () => {
  expect([reserve.isLow, fileBytes()]).toEqual([false, 4 * MB]);
  roomBytes = 4 * MB;
  await check();
  await check(true);
  expect([reserve.isLow, fileBytes()]).toEqual([true, 0]);
  await check();
  await check();
  expect([reserve.isLow, fileBytes()]).toEqual([true, 3 * MB]);
});

test('low disk space ends when space is freed, even while snapshots run back to back', async () => {
  roomBytes = 4 * MB;
  await check();
  roomBytes = 8 * MB;
  await check(true);
  expect(reserve.isLow).toBe(true);
  roomBytes = 100 * MB;
  await check(true);
  await check(true);
  expect([reserve.isLow, fileBytes()]).toEqual([false, 4 * MB]);
});

test('under a disk quota, low disk space ends only when the reserve file can be written again', async () => {
  await new Promise((resolve) => reserve.release(0, resolve));
  await check(true);
  await check(true);
  expect(reserve.isLow).toBe(true);
  await check();
  await check();
  expect([reserve.isLow, fileBytes()]).toEqual([false, 4 * MB]);
});
