/** Clients that write and read in all modes, and the check of their history. */
import { checkLinearizable, type Model, type Operation } from '../../e2e/checkers/linearizability.ts';
import type { SimulatedGroup } from './simulated-group.ts';
import type { SimulatedProcess } from './simulated-process.ts';
import {
  type Answer,
  type ReadMode,
  type Reply,
  type Request,
  SHARDS,
  STALE_MS,
  shardOfKey,
  TIMING,
} from './simulation-parts.ts';

const TIMEOUT_MS = 250;
const MAX_ATTEMPTS = 8;
/** A key is replaced by a new one after this many writes, which keeps the checker's search short. */
const WRITES_PER_KEY = 12;
const READ_MODES: readonly ReadMode[] = ['log', 'index', 'index', 'lease', 'lease', 'stale', 'stale'];

/**
 * A client's CLIENT ONCE sessions, each with the last request known to have started. There is one session per shard,
 * because a session belongs to one region.
 */
type Sessions = { session: number; sequence: number }[];
type Call = Operation<Request, number>;

const REGISTER: Model<number, Request, number> = {
  initial: 0,
  apply(state, request) {
    const next = request.kind === 'get' ? state : request.kind === 'set' ? request.value : state + 1;
    return { state: next, output: next };
  },
  same: (a, b) => a === b,
  key: String,
  isRead: (request) => request.kind === 'get',
};

export class SimulatedClients {
  readonly history: Call[] = [];
  /** The number of clients that have not stopped yet. */
  active = 0;
  isStopping = false;
  private readonly group: SimulatedGroup;
  private readonly writesByShard = new Array<number>(SHARDS).fill(0);
  private calls = 0;

  constructor(group: SimulatedGroup) {
    this.group = group;
  }

  start(count: number): void {
    for (let i = 0; i < count; i++) this.runClient([]);
    this.active = count;
  }

  /** Retries each request until it gets a reply. */
  complete(what: string, requests: readonly Request[]): void {
    let open = requests.length;
    const attempt = (request: Request): void =>
      this.call(request, null, (reply) => {
        if (typeof reply === 'object') open--;
        else this.group.time.after(30, () => attempt(request));
      });
    requests.forEach(attempt);
    this.group.until(what, () => open === 0);
  }

  newWrite(shard: number): Request {
    return { kind: 'set', key: this.keyToWrite(shard), value: 100 * ++this.calls };
  }

  /** Reads every key once more to expose lost writes, and checks that the history is linearizable. */
  check(): void {
    const keys = new Set(this.history.map((call) => call.input.key));
    this.complete(
      'the last reads',
      [...keys].map((key) => ({ kind: 'get', key, mode: 'index' })),
    );
    for (const [key, calls] of Map.groupBy(this.history, (call) => call.input.key)) {
      const verdict = checkLinearizable(REGISTER, calls);
      if (verdict.kind === 'undecided') throw new Error(`the checker gave up on key ${key}`);
      if (verdict.kind === 'linearizable') continue;
      for (const call of calls) this.group.note(JSON.stringify(call));
      throw new Error(`not linearizable: ${JSON.stringify(verdict.stuck)}`);
    }
  }

  private keyOf(shard: number): number {
    return Math.floor(this.writesByShard[shard] / WRITES_PER_KEY) * SHARDS + shard;
  }

  private keyToWrite(shard: number): number {
    this.writesByShard[shard]++;
    return this.keyOf(shard);
  }

  private runClient(sessions: Sessions): void {
    const { time } = this.group;
    if (this.isStopping) {
      this.active--;
      return;
    }
    const request = this.drawRequest(sessions);
    const goOn = () => time.after(time.between(0, 40), () => this.runClient(sessions));
    this.call(request, null, (reply, call) => {
      if (request.kind === 'incr' && (typeof reply === 'object' || request.sequence > 1))
        sessions[shardOfKey(request.key)] = request;
      if (typeof reply !== 'object' || request.kind !== 'set' || time.chance(0.5)) return goOn();
      time.after(time.between(0, 30), () =>
        this.call({ kind: 'get', key: request.key, mode: reply.token }, call, goOn),
      );
    });
  }

  private drawRequest(sessions: Sessions): Request {
    const { time } = this.group;
    const shard = time.below(SHARDS);
    if (time.chance(0.6)) return { kind: 'get', key: this.keyOf(shard), mode: time.pick(READ_MODES) };
    if (time.chance(0.5)) return this.newWrite(shard);
    const { session, sequence } = sessions[shard] ?? { session: ++this.calls, sequence: 0 };
    return { kind: 'incr', key: this.keyToWrite(shard), session, sequence: sequence + 1 };
  }

  /**
   * A weaker read is modelled as a linearizable read that started earlier: a stale read by its staleness bound, and a
   * token read right after the write `after`. Only that pair shares a client, whose order the checker preserves.
   */
  private call(input: Request, after: Call | null, done: (reply: Reply, call: Call) => void): void {
    const { time } = this.group;
    const allowedAgeMs = input.kind === 'get' && input.mode === 'stale' ? STALE_MS / (1 - TIMING.drift) : 0;
    const callMs = after ? after.callMs + 1e-6 : time.nowMs - allowedAgeMs;
    const client = after ? after.client : ++this.calls;
    this.sendWithRetries(input, 1, (reply) => {
      const output = typeof reply === 'object' ? reply.value : undefined;
      const call = { client, callMs, returnMs: output === undefined ? Infinity : time.nowMs, input, output };
      if (reply !== 'refused') this.history.push(call);
      done(reply, call);
    });
  }

  /** Only a request with a session may be repeated when its outcome is unknown. */
  private sendWithRetries(request: Request, attempt: number, answer: Answer): void {
    this.send(request, (reply) => {
      if (typeof reply === 'object' || request.kind !== 'incr' || (reply === 'refused' && attempt === 1)) answer(reply);
      else if (attempt === MAX_ATTEMPTS) answer('unknown');
      else this.group.time.after(40, () => this.sendWithRetries(request, attempt + 1, answer));
    });
  }

  private send(request: Request, answer: Answer): void {
    const { time, network } = this.group;
    const node = this.chooseNode(request);
    let isOver = false;
    const end: Answer = (reply) => {
      if (!isOver) answer(reply);
      isOver = true;
    };
    if (!node.isUp) return time.after(1, () => end('refused'));
    time.after(time.between(0.2, 1) * TIMEOUT_MS, () => end('unknown'));
    node.after(network.delayMs(), () =>
      node.database.execute(request, (reply) => {
        if (node.isUp) time.after(network.delayMs(), () => end(reply));
      }),
    );
  }

  /**
   * Chooses the node for a request. Follower reads go to any node. Other requests prefer nodes in the leader role,
   * including deposed leaders that have not stepped down yet.
   */
  private chooseNode(request: Request): SimulatedProcess {
    const { time, nodes } = this.group;
    if (request.kind === 'get' && (request.mode === 'stale' || typeof request.mode === 'object'))
      return time.pick(nodes);
    const shard = shardOfKey(request.key);
    const leaders = nodes.filter(
      ({ isUp, regions }) =>
        isUp &&
        regions.all.some(
          ({ shards, status }) => status.role === 'leader' && shards.first <= shard && shard < shards.end,
        ),
    );
    return time.pick(leaders.length > 0 ? leaders : nodes);
  }
}
