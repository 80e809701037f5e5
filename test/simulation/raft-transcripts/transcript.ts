/**
 * Plays a scenario on bare Raft cores. A line is a comment (#), a command (see COMMANDS), or, if indented, the previous
 * command's output. All nodes share one clock, which only `wait` and `timeout` move. Each message carries one log
 * entry. A log entry is written `index/term`.
 */
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { withMember, withoutMember } from '../../../src/features/raft/core/members.ts';
import { NO_BYTES } from '../../../src/features/raft/core/raft-log.ts';
import type { Members, Message } from '../../../src/features/raft/core/raft-types.ts';
import { describeMessage, headAt, memberWithId, STORY_TIMING, StoryNode } from './story-node.ts';

class Stage {
  nowMs = 0;
  readonly nodes: StoryNode[] = [];
  inFlight: Message[] = [];
  delayed: Message[] = [];
  readonly output: string[] = [];

  leadership(id: number) {
    const { leadership } = this.nodes[id].core;
    if (!leadership) throw new Error(`node ${id} does not lead`);
    return leadership;
  }

  take(matches: (message: Message) => boolean): Message[] {
    const taken = this.inFlight.filter(matches);
    this.inFlight = this.inFlight.filter((message) => !matches(message));
    return taken;
  }

  deliver(messages: readonly Message[], isShown: boolean): void {
    if (isShown) this.output.push(...(messages.length > 0 ? messages.map(describeMessage) : ['nothing']));
    for (const message of messages) this.nodes[message.to].core.receive(message, this.nowMs);
    this.collect();
  }

  /** Delivers messages between these nodes until none is in flight, or until `isDone` returns true. */
  exchange(ids: readonly number[], isShown: boolean, isDone = () => false): void {
    for (let hops = 0; !isDone(); hops++) {
      if (hops > 100) throw new Error('the messages do not end');
      const messages = this.take(({ from, to }) => ids.includes(from) && ids.includes(to));
      if (messages.length === 0) return;
      this.deliver(messages, isShown);
    }
  }

  collect(): void {
    for (const node of Object.values(this.nodes)) this.inFlight.push(...node.turn(this.nowMs));
  }

  changeMembers(id: number, change: (members: Members) => Members): void {
    this.leadership(id).changeMembers(change(this.nodes[id].core.log.members), this.nowMs);
  }
}

const link = (from: number, to: number) => (message: Message) => message.from === from && message.to === to;

const COMMANDS: Record<string, (stage: Stage, ...args: number[]) => unknown> = {
  /** Creates voters with a snapshot at 1/1. */
  group(stage, ...ids) {
    for (const id of ids) stage.nodes[id] = new StoryNode(id, ids, stage.nowMs);
  },
  wait: (stage, ms) => (stage.nowMs += ms),
  tick: (stage, id) => stage.nodes[id].core.tick(stage.nowMs),
  /** Lets all timers and leases expire, but ticks only this node. */
  timeout: (stage, id) => stage.nodes[id].core.tick((stage.nowMs += 2 * STORY_TIMING.electionMs)),
  /**
   * Elects the first node with the votes of the given nodes. The new leader's first log entries are not delivered yet.
   */
  elect(stage, ...ids) {
    const leads = () => stage.nodes[ids[0]].core.role === 'leader';
    for (let attempt = 0; attempt < 3 && !leads(); attempt++) {
      COMMANDS.timeout(stage, ids[0]);
      stage.collect();
      stage.exchange(ids, false, leads);
    }
    stage.take((message) => message.kind === 'vote');
    stage.output.push(`${ids[0]} leads in term ${stage.leadership(ids[0]).term}`);
  },
  restart: (stage, id) => stage.nodes[id].restart(stage.nowMs),
  'stall-disk': (stage, id) => stage.nodes[id].stallDisk(),
  'finish-write': (stage, id) => stage.nodes[id].finishWrite(),
  'fail-disk': (stage, id) => (stage.nodes[id].core.canStore = false),

  /** Delivers the oldest `count` messages of a link, or all of them. */
  deliver(stage, from, to, count = Infinity) {
    const chosen = stage.inFlight.filter(link(from, to)).slice(0, count);
    stage.deliver(
      stage.take((message) => chosen.includes(message)),
      true,
    );
  },
  talk: (stage, ...ids) => stage.exchange(ids, true),
  /** Works like `talk`, but prints nothing. */
  settle: (stage, ...ids) => stage.exchange(ids, false),
  'lose-all': (stage) => stage.take(() => true),
  delay: (stage, from, to) => stage.delayed.push(...stage.take(link(from, to))),
  'deliver-delayed': (stage) => stage.deliver(stage.delayed.splice(0), true),

  write(stage, id, count = 1) {
    for (let i = 0; i < count; i++) stage.leadership(id).propose('data', NO_BYTES);
  },
  read: (stage, id) => stage.output.push(`waits for #${stage.leadership(id).confirmReads()}`),
  transfer: (stage, id, to) => stage.output.push(stage.leadership(id).transferTo(to) ? 'sent' : 'not yet'),
  'add-learner'(stage, id, added) {
    stage.changeMembers(id, (members) => withMember(members, memberWithId(added, false)));
    stage.nodes[added] = new StoryNode(added, [], stage.nowMs);
  },
  promote: (stage, id, learner) =>
    stage.changeMembers(id, (members) => withMember(members, memberWithId(learner, true))),
  remove: (stage, id, removed) => stage.changeMembers(id, (members) => withoutMember(members, removed)),
  snapshot(stage, from, to, index) {
    const { log, term } = stage.nodes[from].core;
    const head = headAt(index, log.termAt(index), log.membersAt(index));
    stage.output.push(stage.nodes[to].offer({ from, to, term, head }, stage.nowMs) ? 'installed' : 'not needed');
  },

  show: (stage, ...ids) => stage.output.push(...ids.map((id) => stage.nodes[id].describe())),
  members: (stage, id) => stage.output.push(stage.nodes[id].describeMembers()),
  confirmed: (stage, id) => stage.output.push(`#${stage.leadership(id).confirmed}`),
  lease(stage, id) {
    const leftMs = stage.leadership(id).leaseUntilMs - stage.nowMs;
    stage.output.push(leftMs > 0 ? `${leftMs.toFixed(1)} ms left` : 'none');
  },
  age(stage, id) {
    const { freshness, log } = stage.nodes[id].core;
    const ageMs = stage.nowMs - freshness.at(log.committed);
    stage.output.push(ageMs === Infinity ? 'unknown' : `at most ${ageMs} ms`);
  },
};

export const TRANSCRIPTS = readdirSync(import.meta.dirname).flatMap((file) => /^(.*)\.txt$/.exec(file)?.[1] ?? []);

export const transcriptPath = (name: string): string => join(import.meta.dirname, `${name}.txt`);

/** Returns the text of the file, and the same scenario with the output of this run. */
export function playTranscript(name: string): { expected: string; actual: string } {
  const expected = readFileSync(transcriptPath(name), 'utf8');
  const stage = new Stage();
  const lines = expected.split('\n').filter((line) => !line.startsWith(' '));
  return { expected, actual: lines.flatMap((line) => [line, ...playLine(stage, line)]).join('\n') };
}

function playLine(stage: Stage, line: string): string[] {
  if (line === '' || line.startsWith('#')) return [];
  const [name, ...args] = line.split(' ');
  if (!(name in COMMANDS)) throw new Error(`no such command: ${line}`);
  try {
    COMMANDS[name](stage, ...args.map(Number));
    stage.collect();
  } catch (error) {
    stage.output.push(`error: ${(error as Error).message}`);
  }
  return stage.output.splice(0).map((text) => `    ${text}`);
}
