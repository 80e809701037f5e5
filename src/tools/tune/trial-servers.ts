/** Servers that exist for one comparison: each has a new directory, a loopback port and a random password. */
import { type ChildProcess, spawn, spawnSync } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import net from 'node:net';
import { join, resolve } from 'node:path';
import type { LoadTarget } from './load-clients.ts';
import { withTimeout } from './server-questions.ts';
import { durabilityLines, type TrialSettings, TUNED } from './trial-settings.ts';

const PORT_ATTEMPTS = 5;
const LOG_CHARACTERS = 2000;
/** A command prefix that makes Linux kill the server when this process dies, even by SIGKILL. */
const DIES_WITH_PARENT = ['/usr/bin/setpriv', '--pdeathsig', 'KILL'];

async function unusedPort(): Promise<number> {
  const probe = net.createServer().listen(0, '127.0.0.1');
  await once(probe, 'listening');
  const { port } = probe.address() as net.AddressInfo;
  await once(probe.close(), 'close');
  return port;
}

function configOf({ port, password }: LoadTarget, settings: TrialSettings): string {
  const own = [`port ${port}`, 'bind 127.0.0.1', `requirepass ${password}`, 'save ""'];
  // Keep all workers running. Otherwise they would exit while the server is idle between its runs, and the next run
  // would include their startup.
  own.push(`min-workers ${settings.workers}`);
  return [...own, ...TUNED.map((name) => `${name} ${settings[name]}`), ...durabilityLines(settings.fsync), ''].join(
    '\n',
  );
}

/** Resolves to null when the server is ready, or to the tail of its log if it exits first. */
function failureOf(child: ChildProcess): Promise<string | null> {
  return new Promise((done) => {
    let log = '';
    const collect = (chunk: Buffer) => {
      log = log.slice(-LOG_CHARACTERS) + chunk;
      if (log.includes('Ready to accept')) done(null);
    };
    child.stdout?.on('data', collect);
    child.stderr?.on('data', collect);
    child.on('error', (error) => done(error.message));
    child.on('close', () => done(log));
  });
}

/**
 * Runs trial servers as child processes. `stopAll` kills them and deletes their data; `close` also removes `directory`.
 */
export class TrialServers {
  /** Holds everything that the tuner writes. */
  readonly directory: string;
  private readonly command: readonly string[];
  private readonly running = new Set<{ child: ChildProcess; cwd: string; ended: Promise<unknown> }>();
  private isClosed = false;

  /** Creates the tuner's directory in `parent`. `main` is the entry file of the server. */
  constructor(main: string, parent: string) {
    const [wrapper, ...args] = DIES_WITH_PARENT;
    this.command = [
      ...(spawnSync(wrapper, [...args, 'true']).status === 0 ? DIES_WITH_PARENT : []),
      process.execPath,
      main,
    ];
    this.directory = mkdtempSync(resolve(parent, 'skein-tune-'));
  }

  async start(settings: TrialSettings): Promise<LoadTarget> {
    for (let attempt = 1; ; attempt++) {
      const target = { port: await unusedPort(), password: randomUUID() };
      const failure = await withTimeout(failureOf(this.spawn(configOf(target, settings))));
      if (failure === null) return target;
      if (attempt === PORT_ATTEMPTS || !failure.includes('Failed listening on port'))
        throw new Error(`a server did not start:\n${failure.trim()}`);
    }
  }

  private spawn(config: string): ChildProcess {
    if (this.isClosed) throw new Error('interrupted');
    const cwd = mkdtempSync(join(this.directory, 'server-'));
    const [program, ...args] = this.command;
    // Under `npm start`, SKEIN_PARENT names the tuner's parent process. The server has a different parent, and would
    // treat that as a signal to stop.
    const env = { ...process.env, SKEIN_PARENT: undefined };
    // Detach the server, so that Ctrl-C reaches only the tuner. Otherwise the tuner would report the server's exit as a
    // failure.
    const child = spawn(program, [...args, '-'], { cwd, env, detached: true });
    this.running.add({ child, cwd, ended: new Promise((done) => child.once('close', done)) });
    // Ignore write errors: a server that exits early reports the reason in its log.
    child.stdin.on('error', () => {}).end(config);
    return child;
  }

  async stopAll(): Promise<void> {
    for (const { child } of this.running) child.kill('SIGKILL');
    for (const server of this.running) {
      await server.ended;
      rmSync(server.cwd, { recursive: true, force: true });
      this.running.delete(server);
    }
  }

  async close(): Promise<void> {
    this.isClosed = true;
    await this.stopAll();
    rmSync(this.directory, { recursive: true, force: true });
  }
}
