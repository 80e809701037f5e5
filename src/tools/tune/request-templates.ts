/**
 * Builds requests as bytes. Each command is encoded once as a template; a request is a copy of it with different digits
 * in its keys.
 */

import { ZERO } from '../../resp/ascii.ts';
import { frameText } from '../../resp/request-frame.ts';
import { ELEMENTS, IMITATIONS, type KeyKind } from './imitations.ts';
import type { RequestSource } from './prepared-load.ts';
import { sumOf, type Workload } from './workload.ts';

const TAG_DIGITS = 4;
const KEY_DIGITS = 9;

/** Returns the kinds of keys that the mix uses, each once. All its commands must be in IMITATIONS. */
export function kindsOf({ mix }: Workload): KeyKind[] {
  return [...new Set(Object.keys(mix).flatMap((name) => IMITATIONS.get(name)!.kind ?? []))];
}

/**
 * Returns how the keys of each kind are divided into groups. A client uses only one group, and each group has its own
 * hash tag unless the workload uses all slots.
 */
export function keyGroups(workload: Workload): { groups: number; keysInGroup: number } {
  const groups = workload.slots === 'client' ? workload.clients : 1;
  return { groups, keysInGroup: Math.ceil(workload.keys / Math.max(1, kindsOf(workload).length) / groups) };
}

function putDigits(out: Uint8Array, at: number, digits: number, number: number): void {
  for (let pos = at + digits - 1, rest = number; pos >= at; pos--, rest = (rest / 10) | 0)
    out[pos] = ZERO + (rest % 10);
}

const randomBelow = (limit: number): number => (Math.random() * limit) | 0;

/** One command template from imitations.ts, encoded as RESP. All its requests have the same length as `bytes`. */
export class RequestTemplate {
  readonly bytes: Buffer;
  private readonly tags: number[];
  private readonly keys: number[];
  private readonly elements: number[];
  private readonly keysInGroup: number;
  private readonly hotKeys: number;
  private readonly hotPercent: number;

  constructor(form: string, kind: KeyKind | null, workload: Workload) {
    // The characters @, # and ? mark the positions of the digits.
    const tag = workload.slots === 'all' ? '' : `{${'@'.repeat(TAG_DIGITS)}}`;
    const words = form
      .replaceAll('<key>', `${tag}${kind}:${'#'.repeat(KEY_DIGITS)}`)
      .replaceAll('<n>', '?')
      .split(' ')
      .map((word) => (word === '<value>' ? 'v'.repeat(workload.valueBytes) : word));
    const text = frameText(words);
    const offsetsOf = (mark: RegExp) => [...text.matchAll(mark)].map(({ index }) => index);
    this.bytes = Buffer.from(text, 'latin1');
    this.tags = offsetsOf(/@+/g);
    this.keys = offsetsOf(/#+/g);
    this.elements = offsetsOf(/\?/g);
    this.keysInGroup = keyGroups(workload).keysInGroup;
    this.hotKeys = Math.min(workload.hotKeys, this.keysInGroup);
    this.hotPercent = workload.hotPercent;
  }

  private randomKey(): number {
    const isHot = this.hotPercent > 0 && randomBelow(100) < this.hotPercent;
    return randomBelow(isHot ? this.hotKeys : this.keysInGroup);
  }

  /** Writes a request and returns its end. Without `key` the keys are random. */
  write(out: Uint8Array, at: number, group: number, key = -1): number {
    const { bytes, tags, keys, elements } = this;
    out.set(bytes, at);
    for (let i = 0; i < tags.length; i++) putDigits(out, at + tags[i], TAG_DIGITS, group);
    for (let i = 0; i < keys.length; i++) putDigits(out, at + keys[i], KEY_DIGITS, key < 0 ? this.randomKey() : key);
    for (let i = 0; i < elements.length; i++) out[at + elements[i]] = ZERO + randomBelow(ELEMENTS);
    return at + bytes.length;
  }
}

/** Generates pipelines of random commands, chosen according to their weights. */
export class RequestMix implements RequestSource {
  readonly groups: number;
  /** Holds the latest pipeline. */
  private readonly out: Buffer;
  private readonly templates: RequestTemplate[];
  /** The cumulative shares: each is the share of a template and of those before it. */
  private readonly bounds: number[];
  private readonly pipeline: number;

  constructor(workload: Workload) {
    const weights = Object.values(workload.mix);
    this.bounds = weights.map((_, i) => sumOf(weights.slice(0, i + 1)) / sumOf(weights));
    this.templates = Object.keys(workload.mix)
      .map((name) => IMITATIONS.get(name)!)
      .map(({ form, kind }) => new RequestTemplate(form, kind, workload));
    this.groups = keyGroups(workload).groups;
    this.pipeline = workload.pipeline;
    this.out = Buffer.allocUnsafe(this.pipeline * Math.max(...this.templates.map(({ bytes }) => bytes.length)));
  }

  draw(group: number): Uint8Array {
    let end = 0;
    for (let left = this.pipeline; left > 0; left--) {
      const lot = Math.random();
      let i = 0;
      while (lot >= this.bounds[i]) i++;
      end = this.templates[i].write(this.out, end, group);
    }
    return this.out.subarray(0, end);
  }
}
