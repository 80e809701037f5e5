/**
 * A TLS client whose outgoing bytes a test can intercept and modify, and which can send records that node:tls would
 * not.
 */
import { createCipheriv, createDecipheriv, createHmac } from 'node:crypto';
import net from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import tls from 'node:tls';
import { randomHex } from '../../src/env/random.ts';
import { AUTHORITY, CLIENT } from './tls-server.ts';

export const CONTENT = { alert: 21, handshake: 22, data: 23 } as const;
/** TLS options that select the only version and cipher suite that this class can encrypt and decrypt itself. */
export const KNOWN_SUITE: tls.ConnectionOptions = { minVersion: 'TLSv1.3', ciphers: 'TLS_AES_128_GCM_SHA256' };
const TAG_BYTES = 16;
const MAX_RECORDED_BYTES = 1 << 20;
const CERTIFICATE_REQUEST = 13;

/** HKDF-Expand-Label of RFC 8446, for up to 32 bytes. */
function derive(secret: Buffer, label: string, bytes: number): Buffer {
  const name = Buffer.from(`tls13 ${label}`);
  const info = Buffer.from([0, bytes, name.length, ...name, 0, 1]);
  return createHmac('sha256', secret).update(info).digest().subarray(0, bytes);
}

export class TappedTls {
  readonly raw: net.Socket;
  readonly socket: tls.TLSSocket;
  /** Resolves to true when the server has finished a full handshake, or to false if the connection closes before. */
  readonly secured: Promise<boolean>;
  readonly closed: Promise<unknown>;
  /** All application data received from the server, decrypted. */
  received = '';
  /** Receives the bytes that node:tls writes, and forwards them to the server. Replace it to intercept them. */
  tap = (bytes: Buffer): void => void this.raw.write(bytes);
  private secret: Buffer = Buffer.alloc(0);
  private sequence = 0;
  private readonly secrets = new Map<string, Buffer>();
  /** The first bytes received from the server, still encrypted. */
  private readonly recorded: Buffer[] = [];

  constructor(port: number, options: tls.ConnectionOptions = {}) {
    // Ignore errors, because a 'close' event follows each error.
    const raw = (this.raw = net.connect({ port, host: '127.0.0.1', noDelay: true }).on('error', () => {}));
    const rawClosed = new Promise((resolve) => raw.once('close', resolve));
    // Relay the bytes through a Unix socket, because node:tls on a plain stream fails an assertion when it sends an
    // alert.
    const path = join(tmpdir(), `skein-tap-${randomHex(8)}`);
    const relay = net.createServer((between) => {
      relay.close();
      between.on('error', () => {}).on('data', (bytes: Buffer) => this.tap(bytes));
      raw.on('data', (bytes: Buffer) => between.write(bytes));
      raw.on('data', (bytes: Buffer) => raw.bytesRead <= MAX_RECORDED_BYTES && this.recorded.push(bytes));
      rawClosed.then(() => between.end());
    });
    relay.listen(path);
    const { cert, key } = CLIENT;
    const socket = tls.connect({ path, servername: 'localhost', ca: AUTHORITY.cert, cert, key, ...options });
    this.socket = socket.on('error', () => raw.destroy());
    this.closed = Promise.all([rawClosed, new Promise((resolve) => socket.once('close', resolve))]);
    socket.on('data', (bytes: Buffer) => (this.received += bytes.toString('latin1')));
    socket.on('keylog', (line: Buffer) => {
      const [name, , secret] = String(line).trim().split(' ');
      this.secrets.set(name, Buffer.from(secret, 'hex'));
      if (name === 'CLIENT_TRAFFIC_SECRET_0') this.secret = Buffer.from(secret, 'hex');
    });
    this.secured = new Promise((resolve) => {
      socket.once('session', () => resolve(true));
      socket.once('close', () => resolve(false));
    });
  }

  /**
   * Encrypts `content` as the client's next TLS record. Requires KNOWN_SUITE, and that nothing is written to `socket`.
   */
  record(type: number, content: Buffer | string): Buffer {
    const inner = Buffer.concat([Buffer.from(content), Buffer.from([type])]);
    const length = inner.length + TAG_BYTES;
    const head = Buffer.from([CONTENT.data, 3, 3, length >> 8, length & 255]);
    const nonce = derive(this.secret, 'iv', 12);
    nonce.writeInt32BE(nonce.readInt32BE(8) ^ this.sequence++, 8);
    const cipher = createCipheriv('aes-128-gcm', derive(this.secret, 'key', 16), nonce).setAAD(head);
    return Buffer.concat([head, cipher.update(inner), cipher.final(), cipher.getAuthTag()]);
  }

  /** Returns a KeyUpdate record with `update_requested`, and switches to the client's next traffic secret. */
  keyUpdate(): Buffer {
    const record = this.record(CONTENT.handshake, Buffer.from([24, 0, 0, 1, 1]));
    this.secret = derive(this.secret, 'traffic upd', 32);
    this.sequence = 0;
    return record;
  }

  /**
   * Decrypts the server's records that use one traffic secret. Each result ends with its content type byte. Requires
   * KNOWN_SUITE.
   */
  private decryptRecords(secretName: string): Buffer[] {
    const secret = this.secrets.get(secretName)!;
    const records: Buffer[] = [];
    for (let rest = Buffer.concat(this.recorded); rest.length >= 5; rest = rest.subarray(5 + rest.readUInt16BE(3))) {
      const body = rest.subarray(5, 5 + rest.readUInt16BE(3));
      const nonce = derive(secret, 'iv', 12);
      nonce.writeInt32BE(nonce.readInt32BE(8) ^ records.length, 8);
      const cipher = createDecipheriv('aes-128-gcm', derive(secret, 'key', 16), nonce).setAAD(rest.subarray(0, 5));
      try {
        cipher.setAuthTag(body.subarray(-TAG_BYTES));
        records.push(Buffer.concat([cipher.update(body.subarray(0, -TAG_BYTES)), cipher.final()]));
      } catch {
        // Skip the record, which was encrypted with the secret of another phase of the connection.
      }
    }
    return records;
  }

  /** Returns the extension types in the server's CertificateRequest. Requires KNOWN_SUITE. */
  certificateRequestExtensions(): number[] {
    const request = this.decryptRecords('SERVER_HANDSHAKE_TRAFFIC_SECRET').find(
      ([type]) => type === CERTIFICATE_REQUEST,
    )!;
    const types: number[] = [];
    // The extensions follow the message header, an empty context and their total length.
    for (let at = 7; at < request.length - 1; at += 4 + request.readUInt16BE(at + 2))
      types.push(request.readUInt16BE(at));
    return types;
  }

  /**
   * Returns true if the server's last record is a close_notify alert, which node:tls does not report. Requires
   * KNOWN_SUITE.
   */
  hasCloseNotify(): boolean {
    const last = this.decryptRecords('SERVER_TRAFFIC_SECRET_0').at(-1);
    return last?.equals(Buffer.from([1, 0, CONTENT.alert])) === true;
  }

  async reset(): Promise<void> {
    // Node.js can send a TCP reset only on a socket that is connected and not half-closed.
    if (this.raw.connecting || this.raw.writableEnded) this.raw.destroy();
    else if (!this.raw.destroyed) this.raw.resetAndDestroy();
    await this.closed;
  }
}
