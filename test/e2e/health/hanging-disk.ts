/** Makes a server's writes or syncs hang until the test resumes them. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { onTestFinished } from 'vitest';
import { SKEIN } from '../../support/server-command.ts';

/**
 * The calls that can hang. `journal-sync` is an fdatasync on the journal thread only; `write` is a positional write.
 */
const CALLS = ['sync', 'journal-sync', 'write'] as const;

/**
 * Every server thread preloads this script. A call hangs while a file named after the call exists in the script's
 * directory.
 */
const PRELOAD = `
const fs = require('node:fs');
const { threadName } = require('node:worker_threads');
const { fdatasync, fdatasyncSync, writeSync } = fs;
const hangs = (call) => fs.existsSync(__dirname + '/' + call);
const word = new Int32Array(new SharedArrayBuffer(4));
function block(call) {
  while (hangs(call)) Atomics.wait(word, 0, 0, 10);
}
fs.fdatasync = (fd, done) => (hangs('sync') ? setTimeout(fs.fdatasync, 10, fd, done) : fdatasync(fd, done));
fs.fdatasyncSync = (fd) => {
  block('sync');
  if (threadName === 'skein-journal') block('journal-sync');
  fdatasyncSync(fd);
};
fs.writeSync = (...args) => {
  if (typeof args[4] === 'number') block('write');
  return writeSync(...args);
};`;

/** Must be created inside a test. Start the server with the options in `start`. */
export class HangingDisk {
  private readonly directory = mkdtempSync(join(tmpdir(), 'skein-hanging-'));
  private readonly script = join(this.directory, 'preload.cjs');
  readonly start = { command: SKEIN, nodeOptions: ['--require', this.script] };

  constructor() {
    writeFileSync(this.script, PRELOAD);
    onTestFinished(() => rmSync(this.directory, { recursive: true }));
  }

  hang(call: (typeof CALLS)[number]): void {
    writeFileSync(join(this.directory, call), '');
  }

  resume(): void {
    for (const call of CALLS) rmSync(join(this.directory, call), { force: true });
  }
}
