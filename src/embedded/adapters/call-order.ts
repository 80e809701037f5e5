/**
 * Preserves the call order across all mock clients of one address, by queuing calls while any client is connecting.
 * ioredis-mock needs no connection, so tests written for it subscribe or flush with a new client and immediately
 * continue with another client, without awaiting.
 */
export class CallOrder {
  private readonly connecting = new Set<object>();
  private readonly held: (() => void)[] = [];

  /** Runs `call` immediately, unless a client is connecting or calls are queued. In that case, queues `call`. */
  run(call: () => void): void {
    if (this.connecting.size === 0 && this.held.length === 0) call();
    else this.held.push(call);
  }

  recordConnecting(client: object): void {
    this.connecting.add(client);
  }

  /**
   * Must be called when a client has connected or failed to connect. The queued calls run in a microtask, after ioredis
   * has completed its status change.
   */
  recordSettled(client: object): void {
    if (!this.connecting.delete(client)) return;
    void Promise.resolve().then(() => {
      if (this.connecting.size === 0) for (const call of this.held.splice(0)) call();
    });
  }
}
