/** What a drill works with: its servers, connections to them, scripted peers, and checks of replies, logs and times. */
import type { SeededChoice } from '../../../e2e/differential/seeded-choice.ts';
import { shown } from '../history.ts';
import { textOf } from '../operations/operator.ts';
import { findLeak } from '../oracles/leaks.ts';
import type { Settings } from '../plan.ts';
import type { Run } from '../run.ts';
import { PORT, type Server } from '../server.ts';
import type { Thresholds } from '../thresholds.ts';
import type { TopologyName } from '../topologies/list.ts';
import { type Exchange, type Expected, Wire } from './wire.ts';

/** The address of the drill's own clients and scripted servers. */
export const OWN_IP = '192.0.2.100';
/** No step of a drill takes longer. */
const STEP_MS = 8000;

export interface Drill {
  /** Forms a cluster or a group before the script begins. Without it, the script starts the servers that it needs. */
  readonly topology?: TopologyName;
  /** The settings of each server, in addition to plain ones. */
  servers(choice: SeededChoice): Settings[];
  /** The thresholds on which the expected replies depend. The others are drawn. */
  readonly thresholds?: Thresholds;
  script(bench: Bench, ...servers: Server[]): Promise<unknown>;
}

/** Data of a connection that has not reached its receiver. */
export interface Held {
  /** Lets the data pass. With `losesReplies`, nothing comes back any more. */
  release(losesReplies?: boolean): void;
  /** Breaks the connection on both sides. */
  reset(): void;
}

export class Bench {
  readonly run: Run;
  readonly choice: SeededChoice;
  private readonly name: string;
  private readonly wires: Wire[] = [];
  private readonly clients = new Map<Server, Wire>();
  private readonly wakers = new Set<() => void>();
  /** The length of the trace when the current case began. */
  private caseLine = 0;
  private caseName = '';

  constructor(run: Run, name: string, choice: SeededChoice) {
    this.run = run;
    this.name = name;
    this.choice = choice;
  }

  get nowMs(): number {
    return this.run.scheduler.nowMs;
  }

  /** Names the following checks. `logs` ignores all earlier lines. */
  begin(name: string): void {
    this.run.history.note('drill', `CASE: ${name}`);
    this.caseName = name;
    this.caseLine = this.run.history.trace.length;
  }

  /** Closes the drill's connections, after which the servers must hold nothing for them. */
  async end(): Promise<void> {
    this.begin('the end');
    for (const { endpoint } of this.wires) endpoint.close();
    for (const server of this.run.servers.filter(({ lives }) => lives.at(-1)?.ending === null))
      await this.until('the release of all resources', () => findLeak(this.run, server));
  }

  // ---- checks

  require(condition: boolean, problem: string): void {
    if (!condition) this.run.history.fail('drill', `${this.name}, ${this.caseName}: ${problem}`);
  }

  check(what: string, text: string, expected: Expected): void {
    if (!fits(text, expected)) this.require(false, `${what} is ${shown(text, 600)} instead of ${expected}`);
  }

  /** Checks the time since `fromMs`, so that a timeout fires neither early nor late. */
  took(what: string, fromMs: number, minMs: number, maxMs: number): void {
    const ms = this.nowMs - fromMs;
    this.require(ms >= minMs && ms <= maxMs, `${what} took ${ms} ms instead of ${minMs} to ${maxMs}`);
  }

  /** Sends commands on the drill's usual connection to a server, and checks their replies. */
  expect(server: Server, ...exchanges: Exchange[]) {
    return this.at(server).expect(...exchanges);
  }

  configure(server: Server, change: Settings) {
    return this.expect(server, [['CONFIG', 'SET', ...Object.entries(change).flat()], 'OK']);
  }

  /** Repeats a command until it gets the expected reply. */
  eventually(server: Server, ...[command, expected]: Exchange): Promise<void> {
    return this.until(`${expected} as the reply of ${server.name} to ${command}`, async () => {
      const text = textOf(await this.at(server).call(command));
      return fits(text, expected) ? null : text;
    });
  }

  /** Waits until a section of INFO has these values. An absent field has the value null. */
  shows(server: Server, section: string, fields: Record<string, Expected>): Promise<void> {
    return this.until(`INFO ${section} of ${server.name}`, async () => {
      const info = await this.at(server).info(section);
      const wrong = Object.keys(fields).find((name) => !fits(info[name] ?? 'null', fields[name]));
      return wrong === undefined ? null : `${wrong} is ${info[wrong]} instead of ${fields[wrong]}`;
    });
  }

  /** Waits until a server has logged these lines in the current case. */
  async logs(server: Server, ...patterns: RegExp[]): Promise<void> {
    for (const pattern of patterns)
      await this.until(`${pattern} in the log of ${server.name}`, () =>
        this.hasLogged(server, pattern) ? null : 'none',
      );
  }

  hasLogged({ name }: Server, pattern: RegExp): boolean {
    const lines = this.run.history.trace.slice(this.caseLine);
    return lines.some(({ who, kind, text }) => who === name && kind === 'log' && pattern.test(text as string));
  }

  // ---- waiting

  pause(ms: number): Promise<void> {
    return this.run.loop.pause(ms);
  }

  /** Polls until `findProblem` returns null. */
  async until(what: string, findProblem: () => Promise<string | null> | string | null): Promise<void> {
    const fromMs = this.nowMs;
    for (let problem: string | null; (problem = await findProblem()) !== null;) {
      this.require(this.nowMs - fromMs < STEP_MS, `waited in vain for ${what}: ${problem}`);
      await this.pause(2 + (this.nowMs - fromMs) / 4);
    }
  }

  /** Waits for a condition that is followed by `wake` when it becomes true. */
  async when(what: string, holds: () => boolean): Promise<void> {
    if (holds()) return;
    const cancel = this.run.loop.after(STEP_MS, () => this.require(false, `waited in vain for ${what}`));
    do await new Promise<void>((resolve) => this.wakers.add(resolve));
    while (!holds());
    cancel();
  }

  wake(): void {
    for (const waker of this.wakers) this.run.loop.post(waker);
    this.wakers.clear();
  }

  // ---- servers

  async start(...servers: Server[]): Promise<void> {
    for (const server of servers) server.start();
    await this.until('the start', () => servers.find(({ isServing }) => !isServing)?.name ?? null);
  }

  /** Kills a server, which stays down until `start`. */
  kill(server: Server): void {
    server.downMs = Number.MAX_SAFE_INTEGER;
    server.machine.process?.end({ how: 'kill' });
    this.clients.delete(server);
  }

  /** Kills a server, starts it with changed settings, and waits until it is ready. */
  async restart(server: Server, change: Settings = {}): Promise<void> {
    this.kill(server);
    server.settings = { ...server.settings, ...change };
    await this.start(server);
    await this.shows(server, 'health', { ready: 1 });
  }

  /** Starts a server with other settings, which it must reject with this message. */
  async refusesToStart(server: Server, change: Settings, message: RegExp): Promise<void> {
    const { settings } = server;
    Object.assign(server, { settings: { ...settings, ...change }, provoked: message, downMs: Number.MAX_SAFE_INTEGER });
    server.start();
    await this.until(`the exit for ${message}`, () => (server.life.ending === null ? 'it runs' : null));
    await this.logs(server, message);
    Object.assign(server, { settings, provoked: null });
  }

  // ---- connections

  /** Returns the drill's usual connection to a server. */
  at(server: Server): Wire {
    if (this.clients.get(server)?.hasEnded !== false) this.clients.set(server, this.connect(server));
    return this.clients.get(server)!;
  }

  connect({ ip }: Server, port = PORT): Wire {
    const wire = new Wire(this, this.run.network.connect(OWN_IP, { ip, port }));
    this.wires.push(wire);
    return wire;
  }

  /** Listens on a port of OWN_IP. Returns a function that waits for the next connection. */
  listen(port: number): () => Promise<Wire> {
    const waiting: Wire[] = [];
    this.run.network.listen(OWN_IP, port, (endpoint) => {
      waiting.push(new Wire(this, endpoint));
      this.wires.push(waiting.at(-1)!);
      this.wake();
    });
    return () => this.when(`a connection to port ${port}`, () => waiting.length > 0).then(() => waiting.shift()!);
  }

  /** Holds back the next write with this text from a server to the client port of another, and all that follows. */
  async intercept(from: Server, to: Server, text: string): Promise<Held> {
    const { network } = this.run;
    let held: Held | null = null;
    network.onWrite = (endpoint, bytes) => {
      const { machine, remote, peer } = endpoint;
      if (machine !== from.ip || remote.ip !== to.ip || remote.port !== PORT || !bytes.includes(text)) return;
      network.onWrite = null;
      endpoint.hold();
      held = {
        release(losesReplies) {
          if (losesReplies) peer.hold();
          endpoint.release();
        },
        reset() {
          for (const end of [endpoint, peer]) end.fail('ECONNRESET');
        },
      };
      this.wake();
    };
    await this.when(`${text} from ${from.name}`, () => held !== null);
    return held!;
  }
}

function fits(text: string, expected: Expected): boolean {
  return expected instanceof RegExp ? expected.test(text) : text === String(expected);
}
