/**
 * Decides whether a worker's TLS connections call OpenSSL directly instead of using node:tls, and provides their
 * contexts.
 */
import { type OpenSsl, OpenSslError, openSsl } from '../../../env/tls/openssl.ts';
import { SslConnection, type SslCountListener, type SslInTransit } from '../../../env/tls/ssl-connection.ts';
import { SslContext, type SslContextOptions } from '../../../env/tls/ssl-context.ts';
import { clientAuthOptions } from './tls-material.ts';
import type { TlsStore } from './tls-store.ts';

export interface SslServerDeps {
  /** True if the process uses io_uring. Without io_uring, all TLS connections use node:tls. */
  usesUring: boolean;
  store: TlsStore;
  census: SslCountListener;
  warn: (text: string) => void;
}

/** Returns why this process cannot call OpenSSL, or null if it can. */
export function openSslError(): string | null {
  const library = openSsl();
  return typeof library === 'string' ? library : null;
}

/** Owns the OpenSSL contexts of one worker until `close`. Each `mode` parameter is a value of tls-auth-clients. */
export class SslServer {
  private readonly deps: SslServerDeps;
  /**
   * The contexts for version `version` of the TLS store, keyed by mode. An entry is null if OpenSSL rejected the
   * settings.
   */
  private readonly contexts = new Map<string, SslContext | null>();
  private version = 0;

  constructor(deps: SslServerDeps) {
    this.deps = deps;
  }

  /** Returns true if new connections use OpenSSL directly, and false if they use node:tls. */
  serves(mode: string): boolean {
    return this.contextFor(mode) !== null;
  }

  /** Creates the TLS state for a new connection, or returns null if the connection must use node:tls. */
  accept(mode: string): SslConnection | null {
    const context = this.contextFor(mode);
    return context === null ? null : SslConnection.accept(context, this.deps.census);
  }

  /** Takes ownership of the TLS state of a connection that has moved from another worker. */
  takeOver(transit: SslInTransit): SslConnection {
    const library = openSsl();
    if (typeof library === 'string')
      throw new Error(`a moved TLS connection needs OpenSSL, which this thread cannot call: ${library}`);
    return SslConnection.takeOver(library, transit, this.deps.census);
  }

  /** Releases the contexts. Open connections keep their own references to them. */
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
    // Server material always has all fields set. This assignment fails to compile if TlsMaterial has a field that
    // SslContext does not support.
    const known: Required<Pick<SslContextOptions, keyof typeof material>> = material as Required<typeof material>;
    const ticketKeys = Buffer.from(sslTicketKeys, 'base64');
    try {
      return new SslContext(library, { ...known, ...clientAuthOptions(mode), ticketKeys });
    } catch (error) {
      if (!(error instanceof OpenSslError)) throw error;
      // Fall back to node:tls, which has accepted these settings, or they would not be in the store.
      this.deps.warn(`A worker serves new TLS clients through node:tls, because OpenSSL refuses ${error.message}`);
      return null;
    }
  }
}
