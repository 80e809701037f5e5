/** Another process that opens a directory with the built library, and runs the code that a test sends it. */
import { type ChildProcess, fork } from 'node:child_process';
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { onTestFinished } from 'vitest';
import { bundleLibrary } from '../../../build/cached-build.ts';
import type { ServerOptions } from '../../../src/embedded/program-api.ts';
import { newDirectory } from './surroundings.ts';

/**
 * `dieBefore(text)` kills the process when it is about to run a request that has this text. `dieAfter(text)` kills it
 * when it has run a request, and is about to send a reply that has the text. `dieAtJournal(text, moment)` kills it
 * 'before' or 'after' it writes a record with the text to the journal.
 */
const PROGRAM = `
const library = process.argv[2], { createServer } = require(library), { Socket } = require('node:net');
let server, db;
function dieAt(method, text) {
  const original = Socket.prototype[method];
  Socket.prototype[method] = function (bytes, ...rest) {
    if (String(bytes).includes(text)) process.kill(process.pid, 'SIGKILL');
    return original.call(this, bytes, ...rest);
  };
}
const dieBefore = (text) => dieAt('push', text), dieAfter = (text) => dieAt('write', text);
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

/** The process is killed at the end of the test. Its code can use `server` and `db`. */
export class Opener {
  readonly child: ChildProcess;
  readonly exited: Promise<unknown>;

  private constructor(child: ChildProcess) {
    this.child = child;
    this.exited = once(child, 'exit');
    onTestFinished(() => this.kill());
  }

  /** Starts a process that has opened nothing yet. */
  static async start(): Promise<Opener> {
    const path = join(newDirectory(), 'opener.cjs');
    writeFileSync(path, PROGRAM);
    return new Opener(fork(path, [await bundleLibrary()], { execArgv: ['--no-warnings'] }));
  }

  static async open(options: ServerOptions): Promise<Opener> {
    const opener = await Opener.start();
    await opener.open(options);
    return opener;
  }

  async open(options: ServerOptions): Promise<void> {
    await this.run(`createServer(${JSON.stringify(options)}).then((one) => void ({ db } = server = one))`);
  }

  /** Resolves with the value of an expression, or rejects with its error. One runs at a time. */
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
