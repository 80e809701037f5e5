/** The operations of the shop. Each is atomic across all workers, and a throw rolls back its writes. */
import { randomUUID } from 'node:crypto';
import type { Db } from 'skein-server';

const PRICES_IN_CENTS = new Map([
  ['tea', 450],
  ['cup', 1200],
]);
const INITIAL_STOCK = 100_000;
const TOKEN_SECONDS = 600;

/** A request that the shop rejects, with its HTTP status. */
export class RequestError extends Error {
  readonly status: number;

  constructor(status: number, message: string) {
    super(message);
    this.status = status;
  }
}

/** Sets the stock of new items. Every worker calls this at its start, so existing stock must stay unchanged. */
export function initializeStock(db: Db): void {
  for (const item of PRICES_IN_CENTS.keys()) db.hsetnx('stock', item, INITIAL_STOCK);
}

/** Returns a token for one order, so that a form that is submitted twice orders once. */
export function issueToken(db: Db): string {
  const token = randomUUID();
  db.set(`token:${token}`, 1, { ex: TOKEN_SECONDS });
  return token;
}

/** Returns the id of the new order. A rejected order consumes no token, stock or id. */
export function placeOrder(db: Db, token: string, item: string, quantity: number): number {
  const price = PRICES_IN_CENTS.get(item);
  if (price === undefined) throw new RequestError(404, 'unknown item');
  if (!Number.isSafeInteger(quantity) || quantity < 1) throw new RequestError(400, 'invalid quantity');
  return db.transaction((tx) => {
    if (tx.getdel(`token:${token}`) === null) throw new RequestError(403, 'invalid token');
    if (tx.hincrby('stock', item, -quantity) < 0) throw new RequestError(409, 'out of stock');
    const id = tx.incr('last-order-id');
    tx.hset(`order:${id}`, { item, quantity, cents: price * quantity });
    return id;
  });
}

/** Records the payment of an order. Returns false, and changes nothing, if the order is already paid. */
export function recordPayment(db: Db, id: string): boolean {
  return db.transaction((tx) => {
    const cents = tx.hget(`order:${id}`, 'cents');
    if (cents === null) throw new RequestError(404, 'unknown order');
    if (tx.sadd('paid', id) === 0) return false;
    tx.incrby('revenue', Number(cents));
    return true;
  });
}
