/** Derives each hot key's share of the load from replies of HOTKEYS GET. */

/**
 * The top keys by one metric of a HOTKEYS session. The per-key `sums` are multiplied by the sample ratio, so that they
 * are comparable with `total`.
 */
interface Ranking {
  readonly total: number;
  readonly sums: ReadonlyMap<string, number>;
}

export interface HotKeysSession {
  /** The Unix time in ms of HOTKEYS START, which identifies the session. */
  readonly startMs: number;
  readonly isActive: boolean;
  /** The rankings by CPU time and by network bytes. Each is null if the session does not track that metric. */
  readonly cpu: Ranking | null;
  readonly net: Ranking | null;
}

/** A key name (latin1), and its shares (0 to 1) of the CPU time and the network traffic of all commands. */
export interface KeyShare {
  readonly key: string;
  readonly cpu: number;
  readonly net: number;
}

function pairsOf(flat: unknown[]): [string, unknown][] {
  return flat.flatMap((name, i) => (i % 2 === 0 ? [[String(name), flat[i + 1]] as [string, unknown]] : []));
}

/** Parses a RESP2 reply of HOTKEYS GET, given as nested arrays. Returns null if there is no session. */
export function parseHotKeys(reply: unknown): HotKeysSession | null {
  if (!Array.isArray(reply) || !Array.isArray(reply[0])) return null;
  const fields = new Map(pairsOf(reply[0]));
  const number = (name: string) => Number(fields.get(name));
  const ranking = (name: string, total: string): Ranking | null => {
    const keys = fields.get(name);
    if (!Array.isArray(keys)) return null;
    const sums = new Map(pairsOf(keys).map(([key, sum]) => [key, Number(sum) * number('sample-ratio')]));
    return { total: number(total), sums };
  };
  return {
    startMs: number('collection-start-time-unix-ms'),
    isActive: number('tracking-active') === 1,
    cpu: ranking('by-cpu-time-us', 'all-commands-all-slots-us'),
    net: ranking('by-net-bytes', 'net-bytes-all-commands-all-slots'),
  };
}

/** Returns a key's sum if the ranking lists the key, and otherwise an upper bound for that sum. */
function maxSum({ total, sums }: Ranking, key: string): number {
  const unlisted = [...sums.values()].reduce((rest, sum) => rest - sum, total);
  return sums.get(key) ?? Math.max(0, Math.min(unlisted, ...sums.values()));
}

function shareBetween(before: Ranking | null, after: Ranking | null, key: string): number | null {
  if (after === null) return null;
  const total = after.total - (before?.total ?? 0);
  const sum = (after.sums.get(key) ?? 0) - (before === null ? 0 : maxSum(before, key));
  return total > 0 && sum > 0 ? Math.min(1, sum / total) : 0;
}

/**
 * Returns the shares of the hottest keys between two readings, highest first, or null if no session was active. If the
 * session tracks only one metric, both shares come from that metric.
 */
export function keySharesBetween(before: HotKeysSession | null, after: HotKeysSession | null): KeyShare[] | null {
  if (after === null) return null;
  const baseline = before?.startMs === after.startMs ? before : null;
  if (!(baseline ?? after).isActive) return null;
  const keys = new Set([after.cpu, after.net].flatMap((ranking) => [...(ranking?.sums.keys() ?? [])]));
  const shares = [...keys].map((key) => {
    const cpu = shareBetween(baseline?.cpu ?? null, after.cpu, key);
    const net = shareBetween(baseline?.net ?? null, after.net, key);
    return { key, cpu: cpu ?? net ?? 0, net: net ?? cpu ?? 0 };
  });
  // Sort by the product of both shares. This demotes a key that scores in only one metric, because of a single large
  // value or a single call that the OS scheduler preempted.
  return shares.sort((a, b) => b.cpu * b.net - a.cpu * a.net);
}
