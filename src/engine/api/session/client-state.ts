/**
 * Per-client state of a feature. A feature creates it on first use with `Session.addState`, so most clients have none.
 */

/** Each feature adds the type of its state here, under its own name, by declaration merging. */
// biome-ignore lint/suspicious/noEmptyInterface: features add the members
export interface ClientStates {}

/**
 * The base class of per-client feature state. The connection uses only these members. The default implementations have
 * no effect on the connection.
 */
export abstract class ClientState {
  /**
   * True while this client's commands are proxied to another node. The client has to read those replies, so the
   * connection keeps reading the client's input in the meantime.
   */
  get isProxied(): boolean {
    return false;
  }

  /** True while replies from another node are outstanding. No later reply may be sent before them. */
  get isBusy(): boolean {
    return false;
  }

  /** True if one of the proxied commands may block. */
  get isBlocked(): boolean {
    return false;
  }

  /** False if the setting `timeout` must not close the connection. */
  get mayTimeOut(): boolean {
    return true;
  }

  /** True if the state usually keeps the connection on its worker until it closes. */
  get isBoundToWorker(): boolean {
    return false;
  }

  /**
   * True if the connection may move to another worker now. Only fields with plain values are transferred with the
   * connection.
   */
  get canMove(): boolean {
    return true;
  }

  /** True if the state has no effect on the next command, which would run as on a new connection. */
  get isClean(): boolean {
    return true;
  }

  /** The error to send to the client before it is disconnected for exceeding its output limit, or null. */
  get outputLimitError(): string | null {
    return null;
  }

  /** Sends a final error after the outstanding replies. Called only while `isBusy` is true. */
  failLast(_error: string): void {}

  /**
   * Passes the end of the client's input on to the other node, and discards a parked command. Called only while
   * `isBusy` is true.
   */
  endInput(): void {}

  /** Runs when output has been sent to the client. */
  onOutputSent(): void {}

  /** Called when the client stops watching its keys (WATCH). */
  endWatch(): void {}

  /** Runs on the RESET command. */
  reset(): void {}

  /** Runs when the connection closes, or leaves this worker. */
  close(): void {}
}
