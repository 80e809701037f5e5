/**
 * What a feature keeps for one client. A feature creates it on first use, with `Session.addState`; most clients have
 * none.
 */

/** Each feature adds the type of its state here, under its own name, by declaration merging. */
// biome-ignore lint/suspicious/noEmptyInterface: features add the members
export interface ClientStates {}

/** The connection asks only these members. The defaults are those of a state that does not matter to it. */
export abstract class ClientState {
  /**
   * True while another node answers commands of this client. Those replies need the client to read, so its input is
   * read meanwhile.
   */
  get isProxied(): boolean {
    return false;
  }

  /** True while replies of another node are missing. No other reply may overtake them. */
  get isBusy(): boolean {
    return false;
  }

  /** True if one of those commands may block. */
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

  /** True if the connection may move to another worker now. Only fields with plain values travel with it. */
  get canMove(): boolean {
    return true;
  }

  /** True if the next command would run as that of a new connection does. */
  get isClean(): boolean {
    return true;
  }

  /** The error that the client gets before it is closed for its output limit, or null. */
  get outputLimitError(): string | null {
    return null;
  }

  /** Sends a last error after the missing replies. It is called only while `isBusy`. */
  failLast(_error: string): void {}

  /** Runs when output has been sent to the client. */
  onOutputSent(): void {}

  /** Runs when the client's watches end. */
  endWatch(): void {}

  /** Runs on the RESET command. */
  reset(): void {}

  /** Runs when the connection closes, or leaves this worker. */
  close(): void {}
}
