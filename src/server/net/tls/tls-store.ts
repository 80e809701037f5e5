/**
 * Stores the TLS material in shared memory: the thread that configures TLS reads the files, and all other threads use
 * the same bytes. The session ticket keys are included, so a client can resume its session on any worker. Each change
 * generates new ticket keys, because a session also vouches for its client's certificate, which the new settings may
 * reject.
 */

import { randomBytes, X509Certificate } from 'node:crypto';
import { createGrowingMemory } from '../../../../native-free-shm/growing-memory.ts';
import { SharedJson } from '../../../../native-free-shm/sync/shared-json.ts';
import type { SettingsStore } from '../../../config/settings-store.ts';
import { RealDate } from '../../../env/real-time.ts';
import { SSL_TICKET_KEY_BYTES } from '../../../env/tls/ssl-context.ts';
import { readTlsMaterial, type TlsMaterial, TlsSettingsError } from './tls-material.ts';

/** The capacity of the store. For comparison, a bundle of all public CAs takes 250 KB. */
const BYTES = 4 << 20;
const TICKET_KEY_BYTES = 48;

export interface SharedTls extends TlsMaterial {
  /** The keys of session tickets in base64, for node:tls and for SslContext. */
  ticketKeys: string;
  sslTicketKeys: string;
}

/** A thread's view of the current TLS material in shared memory. */
export class TlsStore {
  private readonly shared: SharedJson<SharedTls>;
  /** The expiry time of the certificate in one version of the store, as Unix time in ms. */
  private expiry: { version: number; ms: number | null } = { version: 0, ms: null };

  static create(): SharedArrayBuffer {
    return createGrowingMemory(BYTES);
  }

  constructor(memory: SharedArrayBuffer) {
    this.shared = new SharedJson(memory);
  }

  /** A number that changes with each configuration, or 0 if TLS is not configured. */
  get version(): number {
    return this.shared.version;
  }

  /** Stores the material that new connections use from now on, with new ticket keys. */
  put(material: TlsMaterial): void {
    const keys = (bytes: number): string => randomBytes(bytes).toString('base64');
    const shared = { ...material, ticketKeys: keys(TICKET_KEY_BYTES), sslTicketKeys: keys(SSL_TICKET_KEY_BYTES) };
    if (!this.shared.write(shared)) throw new TlsSettingsError('The CA certificates are too large in total');
  }

  read(): SharedTls {
    return this.shared.read()!;
  }

  /** Returns the seconds until the server's certificate expires, negative afterwards, or null if there is none. */
  secondsToExpiry(): number | null {
    const { version } = this;
    if (version !== this.expiry.version) {
      const { cert } = this.read();
      this.expiry = { version, ms: cert ? RealDate.parse(new X509Certificate(cert).validTo) : null };
    }
    // Clients check the real time, even if an application has shifted the clock of an embedded server.
    return this.expiry.ms === null ? null : Math.floor((this.expiry.ms - RealDate.now()) / 1000);
  }
}

/** The CONFIG SET error for `tls-*` settings that cannot be applied. The reason is written to the log. */
export const TLS_REFUSED = 'Unable to update TLS configuration. Check server logs.';

/**
 * Applies the `tls-*` settings to new connections. Returns null on success, or an error message for the log, in which
 * case nothing has changed.
 */
export function updateTls(settings: SettingsStore, store: TlsStore): string | null {
  try {
    store.put(readTlsMaterial(settings));
    return null;
  } catch (error) {
    if (error instanceof TlsSettingsError) return error.message;
    throw error;
  }
}
