/**
 * TCP between simulated machines. Bytes arrive in order, in segments of random sizes and delays. A partition holds
 * them back until it heals, as retransmissions do. A machine without power sends nothing, and after its restart it
 * answers the segments of old connections with a reset.
 */
import type { SeededChoice } from '../../../e2e/differential/seeded-choice.ts';
import { systemError } from './disk.ts';
import type { Scheduler } from './scheduler.ts';

export interface NetworkTraits {
  /** The longest usual one-way delay. */
  readonly latencyMs: number;
  /** How many bytes a sender may be ahead of the reader. */
  readonly windowBytes: number;
  /** The probability that a write is split into two segments. */
  readonly splitChance: number;
}

export interface Address {
  readonly ip: string;
  readonly port: number;
}

/** The kernel gives up on a peer that acknowledges nothing for this long. Linux waits for about 15 minutes. */
const RETRANSMISSION_TIMEOUT_MS = 900_000;
const RETRANSMISSION_MS = 200;
const LOOPBACK = '127.0.0.1';

/** The kernel's side of one socket. */
export class Endpoint {
  /** The address of the machine, which `local` is not on the loopback interface. */
  readonly machine: string;
  readonly local: Address;
  readonly remote: Address;
  peer!: Endpoint;
  /** Called, outside of any thread, when bytes, the end of the input, an error or window space have arrived. */
  onChange = (): void => {};
  isConnected = false;
  hasInputEnded = false;
  error: Error | null = null;
  isClosed = false;
  /** True if the machine has lost power since the connection was opened. */
  isForgotten = false;
  /** The time at which the owner of the socket learnt that the peer had left. */
  sawDepartureMs = Number.POSITIVE_INFINITY;
  /** The number of the task in which it did. */
  sawDepartureTask = Number.POSITIVE_INFINITY;
  /** The time at which the socket's first bytes arrived. */
  firstInputMs = Number.POSITIVE_INFINITY;
  private readonly network: Network;
  private readonly input: Buffer[] = [];
  /** The bytes that were sent, but that the peer's owner has not read. */
  private unreadBytes = 0;
  private hasSentEnd = false;
  private readonly inTransit: (() => void)[] = [];
  private stalledSinceMs = 0;
  /** What `hold` keeps from being sent, or null. */
  private held: (() => void)[] | null = null;

  constructor(network: Network, machine: string, local: Address, remote: Address) {
    this.network = network;
    this.machine = machine;
    this.local = local;
    this.remote = remote;
  }

  get hasInput(): boolean {
    return this.input.length > 0;
  }

  get hasWindow(): boolean {
    return this.unreadBytes <= this.network.traits.windowBytes;
  }

  /** Sends a copy of the bytes, however full the window is. */
  write(bytes: Uint8Array): void {
    // A thread may catch the exception with which its process has ended.
    if (this.isClosed) return;
    const { choice, traits } = this.network;
    const copy = Buffer.from(bytes);
    this.network.onWrite?.(this, copy);
    const split = choice.chance(traits.splitChance) ? choice.between(0, copy.length) : 0;
    this.unreadBytes += copy.length;
    for (const part of [copy.subarray(0, split), copy.subarray(split)])
      if (part.length > 0) this.send(() => this.peer.receive(part));
  }

  /** Returns up to `maxBytes` of the bytes that have arrived. */
  read(maxBytes: number): Buffer {
    const all = this.input.length === 1 ? this.input.pop()! : Buffer.concat(this.input.splice(0));
    if (all.length > maxBytes) this.input.push(all.subarray(maxBytes));
    const { peer } = this;
    const hadWindow = peer.hasWindow;
    peer.unreadBytes -= Math.min(all.length, maxBytes);
    if (!hadWindow && peer.hasWindow) this.send(() => peer.onChange());
    return all.subarray(0, maxBytes);
  }

  /** Ends the output. */
  shutDown(): void {
    if (this.hasSentEnd) return;
    this.hasSentEnd = true;
    this.send(() => {
      this.peer.hasInputEnded = true;
      this.peer.onChange();
    });
  }

  /** Closes the socket. As in TCP, unread input turns the close into a reset. */
  close(resets = this.hasInput): void {
    if (this.isClosed) return;
    this.isClosed = true;
    this.onChange = () => {};
    this.network.endpoints.delete(this);
    if (resets) this.reset();
    else this.shutDown();
  }

  /** Drops the socket, and everything that has not left the machine, without a word to the peer. */
  forget(): void {
    this.isForgotten = this.isClosed = true;
    this.onChange = () => {};
    this.inTransit.fill(() => {});
    this.network.endpoints.delete(this);
  }

  /** Probes the peer every `ms`, so that the restart of its machine is noticed. */
  keepAlive(ms: number): void {
    const { scheduler } = this.network;
    scheduler.at(scheduler.nowMs + ms, () => {
      if (this.isClosed || this.error !== null) return;
      this.send(() => this.peer.isForgotten && this.peer.reset());
      this.keepAlive(ms);
    });
  }

  fail(code: 'ECONNRESET' | 'ECONNREFUSED' | 'ETIMEDOUT'): void {
    this.error ??= systemError(code, this.isConnected ? 'read' : 'connect');
    this.onChange();
  }

  /** Calls `arrive` at the peer, after everything that was sent before. */
  send(arrive: () => void): void {
    if (this.held !== null) this.held.push(arrive);
    else if (this.inTransit.push(arrive) === 1) this.transmit(this.network.drawLatencyMs());
  }

  /** Delays all that is sent from now on, until `release`. */
  hold(): void {
    this.held = [];
  }

  release(): void {
    const held = this.held!;
    this.held = null;
    for (const arrive of held) this.send(arrive);
  }

  /** Node.js stops a socket's handle before it passes the handle to another thread. */
  readStop(): void {
    this.onChange = () => {};
  }

  private reset(): void {
    this.send(() => this.peer.fail('ECONNRESET'));
  }

  private receive(bytes: Buffer): void {
    if (this.isClosed) return this.reset();
    this.firstInputMs = Math.min(this.firstInputMs, this.network.scheduler.nowMs);
    this.input.push(bytes);
    this.onChange();
  }

  private transmit(delayMs: number): void {
    const { network } = this;
    network.scheduler.at(network.scheduler.nowMs + delayMs, () => {
      const { nowMs } = network.scheduler;
      if (!network.reaches(this.machine, this.peer.machine)) {
        this.stalledSinceMs ||= nowMs;
        if (nowMs - this.stalledSinceMs > RETRANSMISSION_TIMEOUT_MS) return this.fail('ETIMEDOUT');
        return this.transmit(RETRANSMISSION_MS * (0.5 + network.choice.fraction()));
      }
      this.stalledSinceMs = 0;
      const { inTransit } = this;
      // Several segments may arrive together. Each stays in the queue while it arrives, because it may cause a `send`.
      do {
        inTransit[0]();
        inTransit.shift();
      } while (inTransit.length > 0 && network.choice.chance(0.8));
      if (inTransit.length > 0) this.transmit(network.drawLatencyMs() / 8);
    });
  }
}

export class Network {
  readonly scheduler: Scheduler;
  readonly choice: SeededChoice;
  readonly traits: NetworkTraits;
  readonly endpoints = new Set<Endpoint>();
  /** The machines without power. */
  readonly silent = new Set<string>();
  /** Multiplies all delays. */
  slowdown = 1;
  /** Sees each write before it is sent. */
  onWrite: ((endpoint: Endpoint, bytes: Buffer) => void) | null = null;
  private readonly listeners = new Map<string, (endpoint: Endpoint) => void>();
  private readonly cuts = new Set<string>();
  private nextPort = 40_000;

  constructor(scheduler: Scheduler, choice: SeededChoice, traits: NetworkTraits) {
    this.scheduler = scheduler;
    this.choice = choice;
    this.traits = traits;
  }

  drawLatencyMs(): number {
    return this.slowdown * this.traits.latencyMs * (0.2 + 0.8 * this.choice.fraction() ** 3);
  }

  reaches(from: string, to: string): boolean {
    return !this.silent.has(to) && !this.silent.has(from) && (this.cuts.size === 0 || !this.cuts.has(`${from} ${to}`));
  }

  /** Stops the traffic from one machine to another. */
  cut(from: string, to: string): void {
    this.cuts.add(`${from} ${to}`);
  }

  mend(from: string, to: string): void {
    this.cuts.delete(`${from} ${to}`);
  }

  freePort(): number {
    return this.nextPort++;
  }

  /** Listens on all addresses of a machine. Returns a function that stops listening. Throws EADDRINUSE. */
  listen(machine: string, port: number, accept: (endpoint: Endpoint) => void): () => void {
    const name = `${machine}:${port}`;
    if (this.listeners.has(name)) throw systemError('EADDRINUSE', 'listen');
    this.listeners.set(name, accept);
    return () => void (this.listeners.get(name) === accept && this.listeners.delete(name));
  }

  /** Starts to connect. The endpoint changes when it is connected or has failed. */
  connect(machine: string, remote: Address): Endpoint {
    const isLocal = remote.ip === LOOPBACK;
    const local = { ip: isLocal ? LOOPBACK : machine, port: this.freePort() };
    const own = new Endpoint(this, machine, local, remote);
    const other = new Endpoint(this, isLocal ? machine : remote.ip, remote, local);
    [own.peer, other.peer] = [other, own];
    this.endpoints.add(own);
    own.send(() => {
      const accept = this.listeners.get(`${other.machine}:${remote.port}`);
      if (accept === undefined || own.isClosed) {
        other.isClosed = true;
        return other.send(() => own.fail('ECONNREFUSED'));
      }
      other.isConnected = true;
      this.endpoints.add(other);
      other.send(() => {
        own.isConnected = true;
        own.onChange();
      });
      accept(other);
    });
    return own;
  }

  endpointsOf(machine: string): Endpoint[] {
    return [...this.endpoints].filter((endpoint) => endpoint.machine === machine);
  }
}
