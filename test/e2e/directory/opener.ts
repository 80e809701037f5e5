/** Test helper: a child process that opens a directory with the built library and evaluates code sent by the test. */
import { type ChildProcess, fork } from 'node:child_process';
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { onTestFinished } from 'vitest';
import { bundleLibrary } from '../../../build/cached-build.ts';
import type { ServerOptions } from '../../../src/embedded/program-api.ts';
import { newDirectory } from './surroundings.ts';

/**
 * Source of the child process. It provides three crash hooks, each of which sends SIGKILL to the process:
 * - `dieBefore(text)`: before it executes a request that contains `text`.
 * - `dieAfter(text)`: after it has executed a request, just before it sends a reply that contains `text`.
 * - `dieAtJournal(text, moment)`: 'before' or 'after' it writes a record that contains `text` to the AOF.
 */
const PROGRAM = `
const library = process.argv[2], { createServer } = require(library), { Socket } = require('node:net');
let server, db;
function hookOn(prototype, method) {
  const original = prototype[method];
  let fatal = null;
  prototype[method] = function (...args) {
    if (fatal !== null && args.some((one) => Buffer.isBuffer(one) && one.includes(fatal))) process.kill(process.pid, 'SIGKILL');
    return original.apply(this, args);
  };
  return (text) => void (fatal = text);
}
const dieBefore = hookOn(Socket.prototype, 'push');
// Replies bypass Socket.write, and the server may keep a reference to the native method.
const dieAfter = hookOn(process.binding('pipe_wrap').Pipe.prototype, 'writeBuffer');
function dieAtJournal(text, moment) {
  const fs = require('node:fs');
  for (const method of ['writeSync', 'writevSync']) {
    const original = fs[method];
    fs[method] = (fd, bytes, ...rest) => {
      const written = Array.isArray(bytes) ? Buffer.concat(bytes) : bytes.subarray(rest[0], rest[0] + rest[1]);
      if (!written.includes(text)) return original(fd, bytes, ...rest);
      if (moment === 'after') original(fd, bytes, ...rest);
      process.kill(process.pid, 'SIGKILL');
    };
  }
}
process.on('message', (code) => (async () => eval(code))().then(
  (value) => process.send({ value }),
  ({ message, code }) => process.send({ error: { message, code } }),
));
`;

/**
 * Controls one child process, which is killed when the test finishes. Code passed to run() can use `server` and `db`.
 */
export class Opener {
  readonly child: ChildProcess;
  readonly exited: Promise<unknown>;

  private constructor(child: ChildProcess) {
    this.child = child;
    this.exited = once(child, 'exit');
    onTestFinished(() => this.kill());
  }

  /** Starts a process that has opened nothing yet. `library` is the entry point of another build. */
  static async start(library?: string): Promise<Opener> {
    const path = join(newDirectory(), 'opener.cjs');
    writeFileSync(path, PROGRAM);
    return new Opener(fork(path, [library ?? (await bundleLibrary())], { execArgv: ['--no-warnings'] }));
  }

  static async open(options: ServerOptions): Promise<Opener> {
    const opener = await Opener.start();
    await opener.open(options);
    return opener;
  }

  async open(options: ServerOptions): Promise<void> {
    await this.run(`createServer(${JSON.stringify(options)}).then((one) => void ({ db } = server = one))`);
  }

  /**
   * Evaluates `code` in the child process, and resolves with its value or rejects with its error. Calls must not
   * overlap.
   */
  async run(code: string): Promise<unknown> {
    this.child.send(code);
    const [{ value, error }] = await once(this.child, 'message');
    if (error !== undefined) throw Object.assign(new Error(error.message), error);
    return value;
  }

  async kill(): Promise<void> {
    this.child.kill('SIGKILL');
    await this.exited;
  }
}
