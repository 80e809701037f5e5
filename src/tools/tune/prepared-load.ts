/** Requests that are encoded before the measurement, so that the load generator uses as little CPU time as possible. */

/** The pipelines of one thread of the load generator. */
export interface RequestSource {
  /** The number of groups. Client n is in group n modulo this. */
  readonly groups: number;
  /** Returns the next pipeline for a client of this group. Its bytes are valid until the next call. */
  draw(group: number): Uint8Array;
}

/** An alternative to Workload that supports arbitrary commands. Its pre-encoded pipelines are sent repeatedly. */
export interface PreparedLoad {
  readonly clients: number;
  /** The number of commands in each pipeline. */
  readonly pipeline: number;
  /** The pipelines of each group of clients. Threads share their memory. */
  readonly groups: readonly (readonly Uint8Array[])[];
}

/** Copies the pipelines of each group into shared memory. They are latin1 texts. */
export function sharePipelines(groups: readonly (readonly string[])[]): PreparedLoad['groups'] {
  const memory = Buffer.from(new SharedArrayBuffer(groups.flat().reduce((sum, { length }) => sum + length, 0)));
  let end = 0;
  return groups.map((texts) => texts.map((text) => memory.subarray(end, (end += memory.write(text, end, 'latin1')))));
}

/** Cycles through the pipelines of each group, starting at a random one. */
export class PreparedRequests implements RequestSource {
  readonly groups: number;
  private readonly pipelines: PreparedLoad['groups'];
  private readonly next: Int32Array;

  constructor({ groups }: PreparedLoad) {
    this.groups = groups.length;
    this.pipelines = groups;
    this.next = Int32Array.from(groups, ({ length }) => Math.random() * length);
  }

  draw(group: number): Uint8Array {
    const own = this.pipelines[group];
    return own[(this.next[group] = (this.next[group] + 1) % own.length)];
  }
}
