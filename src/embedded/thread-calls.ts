/** The messages between the application and a server with `ownThread`, and the server thread's handler for them. */
import type { MessagePort } from 'node:worker_threads';
import type { ProgramAdmission } from './attach/link-memory.ts';
import { type EmbeddedServer, startInThisThread } from './embedded-server.ts';
import { errorToSend, type SentError } from './errors.ts';
import { type ExitRequest, exitThread, reportExit } from './exit-hooks.ts';
import type { JournalLocation } from './join/ipc-path.ts';
import { KeySnapshot, type KeySnapshotData } from './key-snapshot.ts';
import type { ServerOptions } from './program-api.ts';
import { SharedClock } from './shared-clock.ts';

/** A server method that the application calls on the server's thread. */
export type Call =
  | { kind: 'flush' }
  | { kind: 'snapshot' }
  | { kind: 'restore'; kept: KeySnapshotData }
  | { kind: 'before-clock-change' }
  | { kind: 'after-clock-change' }
  | { kind: 'close' };

/** Messages from the application to the server's thread. Only `call` messages get a response. */
export type ToThread =
  | { kind: 'call'; number: number; call: Call }
  | { kind: 'connect'; port: MessagePort }
  | { kind: 'share' }
  | { kind: 'clock-changed' }
  | ExitRequest;

/** The `workerData` of the server's thread. */
export interface ThreadData {
  readonly exitFlag: Int32Array;
  options: ServerOptions;
  /** See OwnOptions. */
  location: JournalLocation | undefined;
  wantsLog: boolean;
  /** See SharedClock.memory. */
  clock: SharedArrayBuffer;
}

/** Messages from the server's thread to the application. `number` identifies the call that a response belongs to. */
export type FromThread =
  | { kind: 'started'; host: string; port: number; password: string; program: ProgramAdmission }
  | { kind: 'address'; host: string; port: number; password: string }
  | { kind: 'answer'; number: number; kept: KeySnapshotData | null }
  | ({ kind: 'refusal'; number: number } & SentError)
  | ({ kind: 'ended' } & SentError)
  | { kind: 'log'; line: string };

/**
 * Runs a server on this thread and serves the application's messages from `port`. The thread exits when the server
 * stops.
 */
export async function serveProgram(port: MessagePort, data: ThreadData): Promise<void> {
  const { options, location, wantsLog, clock } = data;
  reportExit(data.exitFlag);
  const send = (message: FromThread): void => port.postMessage(message);
  const log = wantsLog ? (line: string) => send({ kind: 'log', line }) : undefined;
  const end = (error: unknown): void => {
    send({ kind: 'ended', ...errorToSend(error) });
    // Deno's port has no `close` method. There, the thread exits once nothing keeps it alive.
    if (typeof port.close === 'function') port.close();
    else port.unref();
  };
  let server: EmbeddedServer;
  const address = () => ({ host: server.host, port: server.port, password: server.password });
  // Send nothing while `server` is unassigned during startup: the `started` message will contain the address.
  const onSettings = (): void => server && send({ kind: 'address', ...address() });
  try {
    server = await startInThisThread({ ...options, log }, { clock: new SharedClock(clock), location, onSettings });
  } catch (error) {
    return end(error);
  }
  const threads = server.attachedThreads;
  let closing = Promise.resolve();
  const failure = server.closed.then(
    () => null,
    (error: unknown) => error,
  );
  void failure.then((error) => closing.then(() => end(error)));
  port.on('message', (message: ToThread) => {
    if (message.kind === 'connect') return server.servePort(message.port);
    if (message.kind === 'exit') return exitThread();
    if (message.kind === 'share') return threads.watch();
    if (message.kind === 'clock-changed') return server.clockEffects.onChange();
    const { number, call } = message;
    const answered = executeCall(server, call).then(
      (kept) => send({ kind: 'answer', number, kept }),
      (error) => send({ kind: 'refusal', number, ...errorToSend(error) }),
    );
    // The response to `close` is the last response, and must be sent before the port closes.
    if (call.kind === 'close') closing = answered;
  });
  const program = threads.admitProgram();
  const started: FromThread = { kind: 'started', ...address(), program };
  port.postMessage(started, [program.lifeline]);
}

async function executeCall(server: EmbeddedServer, call: Call): Promise<KeySnapshotData | null> {
  if (call.kind === 'snapshot') {
    const { bytes, layout, records } = (await server.snapshot()) as KeySnapshot;
    return { bytes, layout, records };
  }
  if (call.kind === 'flush') await server.flush();
  else if (call.kind === 'restore') await server.restore(new KeySnapshot(call.kept));
  else if (call.kind === 'before-clock-change') await server.clockEffects.beforeChange();
  else if (call.kind === 'after-clock-change') await server.clockEffects.afterChange();
  else await server.close();
  return null;
}
