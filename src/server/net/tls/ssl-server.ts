/** Which connections of a worker get their TLS straight from OpenSSL, and with which context. */
import { type OpenSsl, OpenSslError, openSsl } from '../../../env/openssl.ts';
import { type SslCensus, SslConnection, type SslInTransit } from '../../../env/ssl-connection.ts';
import { SslContext, type SslContextOptions } from '../../../env/ssl-context.ts';
import { clientAuthOptions } from './tls-material.ts';
import type { TlsStore } from './tls-store.ts';

export interface SslServerDeps {
  /** True if the process uses io_uring. Without it, all TLS is that of node:tls. */
  usesUring: boolean;
  store: TlsStore;
  census: SslCensus;
  warn: (text: string) => void;
}

/** Returns why this process cannot call OpenSSL, or null if it can. */
export function openSslError(): string | null {
  const library = openSsl();
  return typeof library === 'string' ? library : null;
}

/** Owns the contexts of one worker until `close`. `mode` is always a value of tls-auth-clients. */
export class SslServer {
  private readonly deps: SslServerDeps;
  /** The contexts of the store's version `version`, by mode. It is null if OpenSSL has refused that one. */
  private readonly contexts = new Map<string, SslContext | null>();
  private version = 0;

  constructor(deps: SslServerDeps) {
    this.deps = deps;
  }

  /** Returns true if new connections get their TLS from here. */
  serves(mode: string): boolean {
    return this.contextFor(mode) !== null;
  }

  /** Returns the TLS of a new connection, or null if it has to use node:tls. */
  accept(mode: string): SslConnection | null {
    const context = this.contextFor(mode);
    return context === null ? null : SslConnection.accept(context, this.deps.census);
  }

  /** Takes over the TLS of a connection from another worker. */
  takeOver(transit: SslInTransit): SslConnection {
    const library = openSsl();
    if (typeof library === 'string') throw new Error(`only another thread can call OpenSSL: ${library}`);
    return SslConnection.takeOver(library, transit, this.deps.census);
  }

  /** Frees the contexts. Open connections keep theirs. */
  close(): void {
    for (const context of this.contexts.values()) context?.free();
    this.contexts.clear();
  }

  private contextFor(mode: string): SslContext | null {
    const { usesUring, store } = this.deps;
    const { version } = store;
    const library = usesUring && version !== 0 ? openSsl() : '';
    if (typeof library === 'string') return null;
    if (this.version !== version) this.close();
    this.version = version;
    if (!this.contexts.has(mode)) this.contexts.set(mode, this.newContext(library, mode));
    return this.contexts.get(mode)!;
  }

  private newContext(library: OpenSsl, mode: string): SslContext | null {
    const { ticketKeys: _, sslTicketKeys, ...material } = this.deps.store.read();
    // The material of a server has all fields. One that SslContext does not know is an error of types here.
    const known: Required<Pick<SslContextOptions, keyof typeof material>> = material as Required<typeof material>;
    const ticketKeys = Buffer.from(sslTicketKeys, 'base64');
    try {
      return new SslContext(library, { ...known, ...clientAuthOptions(mode), ticketKeys });
    } catch (error) {
      if (!(error instanceof OpenSslError)) throw error;
      // Node.js has accepted these settings, or they would not be in the store.
      this.deps.warn(`A worker serves new TLS clients through node:tls, because OpenSSL refuses ${error.message}`);
      return null;
    }
  }
}
