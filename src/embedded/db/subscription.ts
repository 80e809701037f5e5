/** The messages of a subscription, as an async iterator. */
import { skeinError } from '../errors.ts';
import type { LeasedConnection, PushReceiver } from './command-runner.ts';
import type { Message } from './db-api.ts';

/** The same value as Redis's default hard output buffer limit for pub/sub clients. */
const MAX_UNREAD_BYTES = 32 * 2 ** 20;
/** The estimated memory overhead of a message's JavaScript objects, in addition to its payload. */
const MESSAGE_BYTES = 128;

/**
 * Implements Subscription by buffering messages until they are read. Leaving the loop closes the subscription. If more
 * than 32 MiB of messages are unread, the subscription fails with SKEIN_OUT_OF_RANGE.
 */
export class Messages implements PushReceiver {
  readonly #connection: LeasedConnection;
  readonly #signal: AbortSignal | undefined;
  /**
   * A two-stack queue: `#arrived` contains the newest messages in order, and `#older` the earlier messages in reverse.
   */
  #arrived: { message: Message<unknown>; bytes: number }[] = [];
  #older: { message: Message<unknown>; bytes: number }[] = [];
  #unreadBytes = 0;
  #news: PromiseWithResolvers<void> | null = null;
  #hasEnded = false;
  #failure: unknown = null;

  constructor(connection: LeasedConnection, signal: AbortSignal | undefined) {
    this.#connection = connection;
    this.#signal = signal;
    signal?.addEventListener('abort', this.#onAbort);
  }

  readonly #onAbort = (): void => this.#end(this.#signal!.reason);

  onPush(push: unknown[], pushBytes: number): void {
    const [channel, text] = push.slice(-2);
    const message = push.length === 4 ? { pattern: push[1], channel, message: text } : { channel, message: text };
    const bytes = pushBytes + MESSAGE_BYTES;
    if (this.#unreadBytes > MAX_UNREAD_BYTES)
      return this.#end(skeinError('SKEIN_OUT_OF_RANGE', 'Subscription closed: over 32 MiB of messages are unread'));
    this.#unreadBytes += bytes;
    this.#arrived.push({ message, bytes });
    this.#wake();
  }

  onClosed(error: Error): void {
    this.#end(error);
  }

  close(): void {
    this.#end(null);
    this.#arrived = [];
    this.#older = [];
  }

  [Symbol.dispose](): void {
    this.close();
  }

  async *[Symbol.asyncIterator](): AsyncGenerator<Message<unknown>> {
    try {
      for (;;) {
        if (this.#older.length === 0) [this.#older, this.#arrived] = [this.#arrived.reverse(), []];
        const next = this.#older.pop();
        if (next !== undefined) {
          this.#unreadBytes -= next.bytes;
          yield next.message;
        } else if (!this.#hasEnded) await (this.#news ??= Promise.withResolvers()).promise;
        else if (this.#failure !== null) throw this.#failure;
        else return;
      }
    } finally {
      this.close();
    }
  }

  #end(failure: unknown): void {
    if (this.#hasEnded) return;
    this.#hasEnded = true;
    this.#failure = failure;
    this.#signal?.removeEventListener('abort', this.#onAbort);
    this.#connection.close();
    this.#wake();
  }

  #wake(): void {
    this.#news?.resolve();
    this.#news = null;
  }
}
