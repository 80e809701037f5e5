/**
 * Stores the active values of durability-rule, memory-rule and history-rule as strings in the process words, so that
 * all threads see a change at the same time.
 */
import { beginChange, isUnchanged } from '../../../native-free-shm/sync/memory-order.ts';
import { PROCESS, RULES_TEXT_BYTES } from './shared-memory.ts';

/**
 * The flag bits of a version word: CHANGING is set while the rules are being replaced, and ANY_RULES if the rules are
 * not empty. The higher bits count the changes.
 */
const CHANGING = 1;
export const ANY_RULES = 2;
const ONE_CHANGE = 4;

/**
 * The indexes of two process words: `version` is the version word, and `text` stores the string's length, followed by
 * its bytes.
 */
export interface RulesLocation {
  readonly version: number;
  readonly text: number;
}
export const DURABILITY_RULES: RulesLocation = { version: PROCESS.durabilityRules, text: PROCESS.rulesText };
export const MEMORY_RULES: RulesLocation = { version: PROCESS.memoryRules, text: PROCESS.memoryRulesText };
export const HISTORY_RULES: RulesLocation = { version: PROCESS.historyRules, text: PROCESS.historyRulesText };

function textBytes(process: Int32Array, location: RulesLocation): Buffer {
  return Buffer.from(process.buffer, process.byteOffset + (location.text + 1) * 4, RULES_TEXT_BYTES);
}

/** Returns the active rules as a string. The caller must hold a latch; otherwise use `rulesTextOf`. */
export function rulesText(process: Int32Array, location: RulesLocation): string {
  return textBytes(process, location).toString('latin1', 0, process[location.text]);
}

/** Returns the rules of this `version` without requiring a latch, or null if they have changed or are being changed. */
export function rulesTextOf(process: Int32Array, location: RulesLocation, version: number): string | null {
  const text = rulesText(process, location);
  return isUnchanged(process, location.version, version) ? text : null;
}

/** Works like `rulesText` without a latch. Repeats the read while another thread is replacing the rules. */
export function unlatchedRulesText(process: Int32Array, location: RulesLocation): string {
  for (;;) {
    const text = rulesTextOf(process, location, Atomics.load(process, location.version));
    if (text !== null) return text;
  }
}

/** Activates rules of at most RULES_TEXT_BYTES characters (latin1). Call under all latches. */
export function setRulesText(process: Int32Array, location: RulesLocation, text: string): void {
  if (text.length > RULES_TEXT_BYTES)
    throw new Error(`rules must not exceed ${RULES_TEXT_BYTES} bytes, got ${text.length}`);
  beginChange(process, location.version);
  textBytes(process, location).write(text, 'latin1');
  process[location.text] = text.length;
  const changes = (process[location.version] & ~(CHANGING | ANY_RULES)) + ONE_CHANGE;
  Atomics.store(process, location.version, text === '' ? changes : changes | ANY_RULES);
}
