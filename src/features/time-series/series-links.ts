/**
 * Stores the two ends of compaction rules. A source series has a list of rules, each with the key of its destination.
 * A destination has the key of its source. Both kinds of block begin with the same words:
 *
 *   source   | 0    | length of the key | key |
 *   rule     | next | length of the key | aggregator | posting | Float64: duration, alignment, the RuleState | key |
 *
 * A rule is *active* only while both ends name each other. Deleting, overwriting or copying a series therefore needs no
 * change to another key: the remaining end is ignored.
 */

import type { Arena } from '../../../native-free-shm/memory/arena.ts';
import {
  byteIndex,
  doubleIndex,
  type Handle,
  type HandleField,
  segmentOf,
} from '../../../native-free-shm/memory/handle.ts';
import { type BlockView, LiveView } from '../../../native-free-shm/snapshots/block-view.ts';
import type { BlockMover } from '../../../native-free-shm/tables/block-mover.ts';
import { reused } from '../../env/module-state.ts';
import { AGGREGATORS, type Aggregator, type Buckets, bucketStart, NO_BUCKET } from './aggregate.ts';
import type { ChunkReader } from './gorilla.ts';
import type { LabelIndex } from './label-index.ts';
import { RuleState, STATE_AT, STATE_NUMBERS } from './rule-state.ts';
import { ROOT } from './series-root.ts';

/** With these limits, the records that one sample causes fit into the journal space that a write reserves. */
export const MAX_RULES = 128;
export const MAX_LINKED_KEY_BYTES = 1024;
const NEXT = 0 as HandleField;
const KEY_BYTES = 1;
const AGGREGATOR = 2;
/** A block of the label index with the label RULE_LABEL, whose value is the destination. It lists the shard's rules. */
const POSTING = 3 as HandleField;
const RULE_LABEL = '';
const DURATION_AT = 16;
const ALIGNMENT_AT = 24;
const RULE_STATE_AT = 32;
const SOURCE_KEY_AT = 8;
const RULE_KEY_AT = RULE_STATE_AT + 8 * STATE_NUMBERS;
/** An upper bound on the size of a block. */
export const MAX_LINK_BYTES = RULE_KEY_AT + MAX_LINKED_KEY_BYTES;

/** What TS.CREATERULE specifies. */
export interface RuleDefinition extends Buckets {
  readonly aggregator: Aggregator;
}

/** A stored rule. It is valid until the latch is released. */
export interface Rule extends RuleDefinition {
  readonly block: Handle;
  /** The first timestamp of the open bucket, or NO_BUCKET. */
  readonly openStart: number;
  /** See RuleState. */
  readonly freedUntil: number;
  readonly isReopened: boolean;
}

/** Reads links through a BlockView. Keys are latin1 strings. */
export class LinkReader {
  protected readonly blocks: BlockView;

  constructor(blocks: BlockView) {
    this.blocks = blocks;
  }

  private keyAt(block: Handle, offset: number): string {
    const { blocks } = this;
    const bytes = blocks.word(block, KEY_BYTES);
    return blocks.buf.toString('latin1', blocks.byte + offset, blocks.byte + offset + bytes);
  }

  /** Returns the key of the series' source, or null. */
  sourceOf(root: Handle): string | null {
    const block = this.blocks.word(root, ROOT.source);
    return block === 0 ? null : this.keyAt(block, SOURCE_KEY_AT);
  }

  /** Returns the rules of a series, in the order of their creation. */
  rulesOf(root: Handle): Rule[] {
    const { blocks } = this;
    const rules: Rule[] = [];
    for (let block = blocks.word(root, ROOT.rules); block !== 0; block = blocks.word(block, NEXT)) {
      const aggregator = AGGREGATORS[blocks.word(block, AGGREGATOR)];
      const { view, byte } = blocks;
      const duration = view.getFloat64(byte + DURATION_AT, true);
      const alignment = view.getFloat64(byte + ALIGNMENT_AT, true);
      const openStart = view.getFloat64(byte + RULE_STATE_AT + 8 * STATE_AT.open, true);
      const freedUntil = view.getFloat64(byte + RULE_STATE_AT + 8 * STATE_AT.freedUntil, true);
      const isReopened = view.getFloat64(byte + RULE_STATE_AT + 8 * STATE_AT.isReopened, true) !== 0;
      rules.push({ block, aggregator, duration, alignment, openStart, freedUntil, isReopened });
    }
    return rules;
  }

  destinationOf({ block }: Rule): string {
    return this.keyAt(block, RULE_KEY_AT);
  }

  /** Returns the rule of a series for this destination, or undefined. */
  findRule(root: Handle, destination: string): Rule | undefined {
    return this.rulesOf(root).find((rule) => this.destinationOf(rule) === destination);
  }

  /** Loads the state of a rule into `state`, and returns it. */
  stateOf({ block }: Rule, state = new RuleState()): RuleState {
    this.blocks.open(block);
    return state.load(this.blocks.view, this.blocks.byte + RULE_STATE_AT);
  }
}

const scratch = reused(new RuleState());

/** Reads and changes the links in one arena. The caller must hold the shard's latch, and reserve MAX_LINK_BYTES. */
export class SeriesLinks extends LinkReader {
  private readonly arena: Arena;
  private readonly index: LabelIndex;

  constructor(arena: Arena, index: LabelIndex) {
    super(new LiveView(arena));
    this.arena = arena;
    this.index = index;
  }

  /** Returns the destinations of all rules in the arena, active or not, and possibly other strings. */
  destinations(): Iterable<string> {
    return this.index.valuesOf(RULE_LABEL);
  }

  private allocate(key: string, offset: number): Handle {
    const block = this.arena.allocateZeroed(offset + key.length);
    this.arena.setWord(block, KEY_BYTES, key.length);
    this.arena.buf[segmentOf(block)].write(key, byteIndex(block) + offset, 'latin1');
    return block;
  }

  /** Sets the key of the series' source, or with null removes it. */
  setSource(root: Handle, key: string | null): void {
    const old = this.arena.word(root, ROOT.source);
    if (old !== 0) this.arena.release(old);
    this.arena.changeWord(root, ROOT.source, key === null ? 0 : this.allocate(key, SOURCE_KEY_AT));
  }

  /** Adds a rule in the place of `old`, or after the last rule. */
  putRule(root: Handle, destination: string, definition: RuleDefinition, state: RuleState, old?: Rule): void {
    const { arena } = this;
    const block = this.allocate(destination, RULE_KEY_AT);
    arena.setWord(block, AGGREGATOR, AGGREGATORS.indexOf(definition.aggregator));
    arena.view[segmentOf(block)].setFloat64(byteIndex(block) + DURATION_AT, definition.duration, true);
    arena.view[segmentOf(block)].setFloat64(byteIndex(block) + ALIGNMENT_AT, definition.alignment, true);
    arena.setWord(block, POSTING, this.index.add([RULE_LABEL, destination]));
    this.saveState(block, state);
    if (old !== undefined) arena.setWord(block, NEXT, arena.word(old.block, NEXT));
    this.replace(root, old?.block ?? 0, block);
  }

  removeRule(root: Handle, { block }: Rule): void {
    this.replace(root, block, this.arena.word(block, NEXT));
  }

  /** Makes the word that refers to `old`, or with 0 the end of the list, refer to `block`. Frees `old`. */
  private replace(root: Handle, old: Handle, block: Handle): void {
    let [owner, word] = [root, ROOT.rules];
    while (this.arena.word(owner, word) !== old) [owner, word] = [this.arena.word(owner, word), NEXT];
    this.arena.changeWord(owner, word, block);
    if (old === 0) return;
    this.index.remove(this.arena.word(old, POSTING));
    this.arena.release(old);
  }

  saveState(block: Handle, state: RuleState): void {
    this.arena.willChange(block);
    state.save(this.arena.f64[segmentOf(block)], doubleIndex(block) + RULE_STATE_AT / 8);
  }

  /** Adds the newest sample of the source to the open bucket, to which it must belong. */
  extendOpenBucket(rule: Rule, timestamp: number, value: number): void {
    const { open, previous } = this.stateOf(rule, scratch);
    if (previous.start !== NO_BUCKET || scratch.isIncomplete(open.start)) previous.copy(open);
    open.add(timestamp, value);
    this.saveState(rule.block, scratch);
  }

  /** Passes the samples of a chunk that retention frees to a rule. */
  rememberFreed(rule: Rule, samples: ChunkReader): void {
    const { freed } = this.stateOf(rule, scratch);
    while (samples.next()) {
      const { timestamp, value } = samples;
      const start = bucketStart(rule, timestamp);
      if (start !== freed.start && timestamp > scratch.freedUntil) freed.open(start);
      if (start === freed.start) freed.add(timestamp, value);
      else if (!Number.isNaN(value)) freed.follow(samples);
      scratch.freedUntil = Math.max(scratch.freedUntil, timestamp);
    }
    this.saveState(rule.block, scratch);
  }

  /** Frees all links of a series. */
  clear(root: Handle): void {
    this.setSource(root, null);
    for (const rule of this.rulesOf(root)) this.removeRule(root, rule);
  }

  memoryBytes(root: Handle): number {
    const blocks = [
      this.arena.word(root, ROOT.source),
      ...this.rulesOf(root).flatMap(({ block }) => [block, this.arena.word(block, POSTING)]),
    ];
    return blocks.reduce((sum: number, block) => sum + (block === 0 ? 0 : this.arena.blockBytes(block)), 0);
  }

  defragment(root: Handle, mover: BlockMover): void {
    mover.moveAt(root, ROOT.source);
    for (let block = mover.moveAt(root, ROOT.rules); block !== 0; block = mover.moveAt(block, NEXT)) {
      const posting = this.index.defragment(this.arena.word(block, POSTING), mover);
      if (posting !== this.arena.word(block, POSTING)) this.arena.changeWord(block, POSTING, posting);
    }
  }
}
