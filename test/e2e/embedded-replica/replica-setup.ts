/** Servers and proxies that end with their test. */
import { onTestFinished } from 'vitest';
import { createServer } from '../../../src/embedded/embedded-server.ts';
import type { ServerOptions, SkeinServer } from '../../../src/embedded/program-api.ts';
import { TIMEOUT_MS } from '../../support/wait-until.ts';
import { MasterProxy } from './master-proxy.ts';

export async function startServer(options: ServerOptions = {}): Promise<SkeinServer> {
  const server = await createServer({ 'repl-diskless-sync-delay': 0, ...options });
  onTestFinished(() => server.close());
  return server;
}

/** `master` is a port of this machine, or a URL. The timeout is one that a busy machine does not reach. */
export async function startReplica(master: number | string, options: ServerOptions = {}) {
  const replicaof = typeof master === 'number' ? `127.0.0.1 ${master}` : master;
  const replica = { timeout: TIMEOUT_MS, ...options.replica };
  const server = await startServer({ port: false, replicaof, ...options, replica });
  return { server, db: server.db, replica: server.replica! };
}

export async function startProxy(port: number): Promise<MasterProxy> {
  const proxy = await MasterProxy.open(port);
  onTestFinished(() => proxy.close());
  return proxy;
}

/** Resolves with the error of a call, or with its result as `{ resolved }`. So a test can await it later. */
export function outcomeOf(call: Promise<unknown>): Promise<unknown> {
  return call.then(
    (resolved) => ({ resolved }),
    (error) => error,
  );
}

/** Returns the code of the error that a synchronous call throws, or null. */
export function thrownCode(call: () => unknown): string | null {
  try {
    call();
    return null;
  } catch (error) {
    return (error as { code: string }).code;
  }
}
