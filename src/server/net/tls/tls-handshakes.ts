/**
 * Begins TLS on new connections of a thread.
 *
 *   begin ──► the first bytes arrive ──► queue ──► handshake ──► onSecure: the connection is served like any other
 *
 * A handshake needs about a millisecond, most of it for one signature after the client's first bytes. So these bytes
 * wait in a queue, from which each event loop iteration takes few: a crowd of new clients does not hold up the others.
 * A client that sends nothing costs a socket.
 */

import type { Socket } from 'node:net';
import type { SecureContext, TLSSocket } from 'node:tls';
import Denque from 'denque';
import type { SettingsStore } from '../../../config/settings-store.ts';
import type { SettingName } from '../../../config/settings-table.ts';
import { addressText } from '../../../env/addresses.ts';
import type { Host, Timer } from '../../../env/host.ts';
import { acceptTls, certificateError } from '../node-internals/tls-accepting.ts';
import { tlsLibrary } from './tls-library.ts';
import type { TlsStore } from './tls-store.ts';

/** One iteration starts handshakes for this long, and at least one. */
const STARTS_MS = 1;
/** A client that has not finished its handshake after this time is disconnected. */
const MAX_SECONDS = 60;

export interface TlsHandshakesDeps {
  host: Host;
  settings: SettingsStore;
  store: TlsStore;
  log: (text: string) => void;
}

/** The receiver of a handshake's outcome. Exactly one of its functions is called, once. */
export interface TlsSink {
  onSecure(socket: TLSSocket): void;
  onFailure(): void;
}

/** Runs the server side of the TLS handshakes of one thread, a few per event loop iteration. */
export class TlsHandshakes {
  private readonly deps: TlsHandshakesDeps;
  /** The waiting handshakes. Each function starts one. */
  private readonly queue = new Denque<() => void>();
  /** Sockets whose handshakes have not ended. */
  private readonly open = new Set<Socket>();
  /** The contexts of the store's version `contextVersion`, by the mode of client authentication. */
  private readonly contexts = new Map<string, SecureContext>();
  private contextVersion = 0;

  constructor(deps: TlsHandshakesDeps) {
    this.deps = deps;
    deps.host.atExit(() => {
      for (const socket of this.open) socket.destroy();
    });
  }

  /** Starts TLS on a new, paused socket, and reports the outcome to `sink`. */
  begin(raw: Socket, sink: TlsSink, authSetting: SettingName = 'tls-auth-clients'): void {
    const { host, settings, log } = this.deps;
    const addr = addressText(raw.remoteAddress, raw.remotePort);
    const laddr = addressText(raw.localAddress, raw.localPort);
    let isDone = false;
    const done = (): boolean => {
      if (isDone) return false;
      timer.close();
      this.open.delete(raw);
      return (isDone = true);
    };
    const fail = (reason: string): void => {
      if (!done()) return;
      log(`Error accepting a client connection: ${reason} (addr=${addr} laddr=${laddr})`);
      raw.destroy();
      sink.onFailure();
    };
    const seconds = Math.min(settings.number('timeout') || MAX_SECONDS, MAX_SECONDS);
    const timer: Timer = host.after(seconds * 1000, () => fail(`no TLS handshake within ${seconds} seconds`));
    this.open.add(raw);
    raw.on('error', () => raw.destroy());
    const disconnected = (): void => fail('the client has disconnected during the TLS handshake');
    raw.on('close', disconnected);
    // The client has closed its side before its handshake began.
    raw.once('end', disconnected);
    const shake = (): void => {
      if (isDone || raw.destroyed) return;
      const socket = this.secure(raw, settings.text(authSetting), fail);
      socket.once('end', disconnected);
      const onSecure = (): void => {
        const refusal = this.refusalOf(socket, settings.text(authSetting));
        if (refusal !== null) fail(refusal);
        else if (done()) sink.onSecure(socket);
      };
      socket.once('secure', host.guard(onSecure, undefined));
    };
    const onReadable = (): void => {
      // A 'readable' event without bytes means that the client has closed its side.
      if (raw.readableLength === 0) raw.destroy();
      else if (this.queue.push(shake) === 1) host.soon(this.startSome);
    };
    raw.once('readable', host.guard(onReadable, undefined));
  }

  /**
   * Starts queued handshakes for STARTS_MS. Node.js makes a handshake's first step in the next tick, so this continues
   * in the one after it.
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
    const socket = acceptTls(raw, {
      secureContext: this.contextFor(mode),
      requestCert: mode !== 'no',
      rejectUnauthorized: mode === 'yes',
    });
    socket.on('error', (error) => fail(reasonOf(error)));
    return socket;
  }

  /**
   * Returns the context that all connections share until the settings change. A session that began without a
   * certificate must not be resumed where one is needed, so each mode of tls-auth-clients has sessions of its own.
   */
  private contextFor(mode: string): SecureContext {
    const { store } = this.deps;
    const { version } = store;
    if (this.contextVersion !== version) this.contexts.clear();
    this.contextVersion = version;
    let context = this.contexts.get(mode);
    if (context === undefined) {
      const { ticketKeys, ...material } = store.read();
      context = tlsLibrary().createSecureContext({
        ...material,
        ticketKeys: Buffer.from(ticketKeys, 'base64'),
        sessionIdContext: `skein ${mode}`,
      });
      this.contexts.set(mode, context);
    }
    return context;
  }

  /**
   * Returns why the client's certificate is refused, or null. Node.js finishes handshakes even with invalid
   * certificates.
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
