/**
 * Keeps the calls of all clients of one address in the program's order. ioredis-mock needs no connection, so tests that
 * were written for it subscribe or flush with a new client and go on with another one, without waiting.
 */
export class CallOrder {
  private readonly connecting = new Set<object>();
  private readonly held: (() => void)[] = [];

  /** Runs `call` now, or after the earlier calls as soon as no client connects. */
  run(call: () => void): void {
    if (this.connecting.size === 0 && this.held.length === 0) call();
    else this.held.push(call);
  }

  recordConnecting(client: object): void {
    this.connecting.add(client);
  }

  /**
   * Must be called when a client has connected or failed. The calls run later, when ioredis has finished its change of
   * status.
   */
  recordSettled(client: object): void {
    if (!this.connecting.delete(client)) return;
    void Promise.resolve().then(() => {
      if (this.connecting.size === 0) for (const call of this.held.splice(0)) call();
    });
  }
}
