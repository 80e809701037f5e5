/** Helpers that start servers and proxies, and close them when the test finishes. */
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

/**
 * Starts an embedded replica of `master`, which is a local port or a URL. The default timeout is long enough for a
 * loaded machine.
 */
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

/**
 * Resolves with the call's error, or with its result as `{ resolved }`. It never rejects, so a test can await it later.
 */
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
