/**
 * Performs the TLS handshakes of a thread's new connections.
 *
 *   begin ──► the first bytes arrive ──► queue ──► handshake ──► onSecure: the connection is served like any other
 *
 * A handshake takes about a millisecond, mostly for one signature after the client's first bytes. So handshakes are
 * queued when those bytes arrive, and each event loop iteration starts only a few. A burst of new clients therefore
 * does not stall existing ones. A client that sends nothing costs only a socket.
 */

import type { Socket } from 'node:net';
import type { TLSSocket } from 'node:tls';
import Denque from 'denque';
import type { SettingsStore } from '../../../config/settings-store.ts';
import type { SettingName } from '../../../config/settings-table.ts';
import { addressText } from '../../../env/addresses.ts';
import type { Host, Timer } from '../../../env/host.ts';
import type { SslConnection } from '../../../env/tls/ssl-connection.ts';
import { acceptTls, certificateError } from '../node-internals/tls-accepting.ts';
import { notifyOnDestroy } from '../node-internals/tls-closing.ts';
import { ServerContext } from './server-context.ts';
import { continueHandshake, DISCONNECTED, type EstablishedSsl, unreadSocket } from './ssl-handshake.ts';
import type { SslServer } from './ssl-server.ts';
import { clientAuthOptions } from './tls-material.ts';
import type { TlsStore } from './tls-store.ts';

/** The time budget for starting handshakes in one event loop iteration. At least one handshake is always started. */
const STARTS_MS = 1;
/** A client that has not finished its handshake after this time is disconnected. */
const MAX_SECONDS = 60;

export interface TlsHandshakesDeps {
  host: Host;
  settings: SettingsStore;
  store: TlsStore;
  log: (text: string) => void;
}

/** Receives the outcome of a handshake. Exactly one of its methods is called, once. */
export interface TlsSink {
  onSecure(socket: TLSSocket): void;
  onFailure(): void;
}

export interface ClientTlsSink extends TlsSink {
  /** Takes ownership of a paused socket, and of the TLS state that OpenSSL has established on it. */
  onEstablished(socket: Socket, established: EstablishedSsl): void;
}

/** A handshake in progress. */
interface Attempt {
  readonly raw: Socket;
  /** Marks the handshake as finished. Returns false if it had already succeeded or failed. */
  done(): boolean;
  fail(reason: string): void;
  /** The OpenSSL state, or null if there is none. `fail` frees it. */
  ssl: SslConnection | null;
}

/** Runs the server side of the TLS handshakes of one thread, a few per event loop iteration. */
export class TlsHandshakes {
  private readonly deps: TlsHandshakesDeps;
  /** The queued handshakes, each as the function that starts it. */
  private readonly queue = new Denque<() => void>();
  /** The sockets whose handshakes are not finished. */
  private readonly open = new Set<Socket>();
  /** The contexts for version `contextVersion` of the TLS store, keyed by client authentication mode. */
  private readonly contexts = new Map<string, ServerContext>();
  private contextVersion = 0;

  constructor(deps: TlsHandshakesDeps) {
    this.deps = deps;
    deps.host.atExit(() => {
      for (const socket of this.open) socket.destroy();
    });
  }

  /** Starts a node:tls handshake on a new, paused socket, and reports the outcome to `sink`. */
  begin(raw: Socket, sink: TlsSink, authSetting: SettingName = 'tls-auth-clients'): void {
    this.enqueue(raw, sink, (attempt) => this.handshakeWithNodeTls(attempt, sink, authSetting));
  }

  /**
   * Like `begin`, for a client of tls-port. Uses OpenSSL directly through `server` if possible, and otherwise node:tls.
   */
  beginClient(raw: Socket, server: SslServer, sink: ClientTlsSink): void {
    this.enqueue(raw, sink, (attempt) => {
      attempt.ssl = server.accept(this.deps.settings.text('tls-auth-clients'));
      if (attempt.ssl === null) this.handshakeWithNodeTls(attempt, sink, 'tls-auth-clients');
      else this.handshakeWithOpenSsl(attempt, attempt.ssl, sink);
    });
  }

  /**
   * Watches a socket for errors and the handshake timeout, and queues `startHandshake` once the client's first bytes
   * arrive.
   */
  private enqueue(raw: Socket, sink: TlsSink, startHandshake: (attempt: Attempt) => void): void {
    const { host, settings, log } = this.deps;
    const addr = addressText(raw.remoteAddress, raw.remotePort);
    const laddr = addressText(raw.localAddress, raw.localPort);
    const done = (): boolean => {
      timer.close();
      return this.open.delete(raw);
    };
    const fail = (reason: string): void => {
      if (!done()) return;
      log(`Error accepting a client connection: ${reason} (addr=${addr} laddr=${laddr})`);
      attempt.ssl?.free();
      raw.destroy();
      sink.onFailure();
    };
    const attempt: Attempt = { raw, done, fail, ssl: null };
    const seconds = Math.min(settings.number('timeout') || MAX_SECONDS, MAX_SECONDS);
    const timer: Timer = host.after(seconds * 1000, () => fail(`no TLS handshake within ${seconds} seconds`));
    this.open.add(raw);
    raw.on('error', () => raw.destroy());
    raw.on('close', () => fail(DISCONNECTED));
    // The client has closed its side before its handshake was done.
    raw.once('end', () => fail(DISCONNECTED));
    const start = (): void => {
      if (!raw.destroyed) startHandshake(attempt);
    };
    const onReadable = (): void => {
      // A 'readable' event without bytes means that the client has closed its side.
      if (raw.readableLength === 0) raw.destroy();
      else if (this.queue.push(start) === 1) host.soon(this.startSome);
    };
    raw.once('readable', host.guard(onReadable, undefined));
  }

  private handshakeWithNodeTls({ raw, done, fail }: Attempt, sink: TlsSink, authSetting: SettingName): void {
    const { host, settings } = this.deps;
    const socket = this.secure(raw, settings.text(authSetting), fail);
    socket.once('end', () => fail(DISCONNECTED));
    const onSecure = (): void => {
      const refusal = this.refusalOf(socket, settings.text(authSetting));
      if (refusal !== null) return fail(refusal);
      notifyOnDestroy(socket);
      if (done()) sink.onSecure(socket);
    };
    socket.once('secure', host.guard(onSecure, undefined));
  }

  private handshakeWithOpenSsl({ raw, done, fail }: Attempt, ssl: SslConnection, sink: ClientTlsSink): void {
    const { host, settings } = this.deps;
    const onDone = (established: EstablishedSsl): void => {
      // Check the certificate requirement again: OpenSSL applied the tls-auth-clients value from the start of the
      // handshake, which may have changed since.
      if (settings.text('tls-auth-clients') === 'yes' && !ssl.isCertified) fail('the client has no certificate');
      else if (!raw.destroyed && done()) sink.onEstablished(unreadSocket(raw), established);
    };
    const step = (): void => {
      if (!raw.destroyed) continueHandshake(raw, ssl, { onDone, onFailure: fail });
    };
    raw.on('readable', host.guard(step, undefined));
    step();
  }

  /**
   * Starts queued handshakes for up to STARTS_MS. Node.js runs a handshake's first step in the next tick, so the loop
   * continues with `process.nextTick`, after that step.
   */
  private readonly startSome = (): void => {
    const { queue } = this;
    const beganMs = this.deps.host.clock.uptimeMs();
    const startNext = (): void => {
      if (queue.length === 0) return;
      if (this.deps.host.clock.uptimeMs() - beganMs > STARTS_MS) return this.deps.host.soon(this.startSome);
      queue.shift()!();
      process.nextTick(startNext);
    };
    startNext();
  };

  private secure(raw: Socket, mode: string, fail: (reason: string) => void): TLSSocket {
    raw.allowHalfOpen = true;
    const { requestCert, rejectUnauthorized } = clientAuthOptions(mode);
    const socket = acceptTls(raw, this.contextFor(mode), { requestCert, rejectUnauthorized });
    socket.on('error', (error) => fail(reasonOf(error)));
    return socket;
  }

  /** Returns the context that all connections of a mode share until the settings change. */
  private contextFor(mode: string): ServerContext {
    const { store } = this.deps;
    const { version } = store;
    if (this.contextVersion !== version) this.contexts.clear();
    this.contextVersion = version;
    let context = this.contexts.get(mode);
    if (context === undefined) {
      const { ticketKeys, sslTicketKeys: _, ...material } = store.read();
      context = new ServerContext({
        ...material,
        ticketKeys: Buffer.from(ticketKeys, 'base64'),
        sessionIdContext: clientAuthOptions(mode).sessionIdContext,
      });
      this.contexts.set(mode, context);
    }
    return context;
  }

  /**
   * Returns the reason for rejecting the client's certificate, or null to accept the client. Node.js completes
   * handshakes even with invalid certificates.
   */
  private refusalOf(socket: TLSSocket, mode: string): string | null {
    if (mode === 'no') return null;
    const error = certificateError(socket);
    if (!error) return null;
    const hasCertificate = Object.keys(socket.getPeerCertificate()).length > 0;
    return hasCertificate || mode === 'yes' ? `certificate verify failed: ${error.message}` : null;
  }
}

/** Returns the error of the TLS library as Redis logs it, without source locations. */
function reasonOf(error: Error): string {
  const found = /error:([0-9A-F]+):([^:]*):[^:]*:([^:\n]*)/.exec(error.message);
  return found === null ? error.message : `error:${found[1]}:${found[2]}::${found[3]}`;
}
