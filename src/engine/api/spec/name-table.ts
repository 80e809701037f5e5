/** Finds a command by the bytes of its name. */

/** The longest name that fits into the two 32-bit words of the quick table. */
const QUICK_BYTES = 8;
const ONLY_LETTERS = /^[a-z]+$/;
const NO_NAME = new Uint8Array(0);

/**
 * A hash table that looks up commands by name, case-insensitively and without allocating a string.
 *
 * Names of up to 8 letters, which covers most commands, are compared as two 32-bit words with bit 5 of each byte set.
 * For letters this is equivalent to a case-insensitive comparison. Other names are compared byte by byte.
 */
export class NameTable<Command extends { readonly spec: { readonly name: string } }> {
  readonly commands: readonly Command[];
  private readonly mask: number;
  private readonly quickCommands: (Command | null)[];
  private readonly quickLow: Int32Array;
  private readonly quickHigh: Int32Array;
  private readonly slowCommands: (Command | null)[];
  private readonly slowNames: Uint8Array[];

  /** `newNames` has the names of renamed commands. */
  constructor(commands: readonly Command[], newNames: ReadonlyMap<Command, string> = new Map()) {
    let size = 4;
    while (size < commands.length * 4) size *= 2;
    this.commands = commands;
    this.mask = size - 1;
    this.quickCommands = new Array(size).fill(null);
    this.quickLow = new Int32Array(size);
    this.quickHigh = new Int32Array(size);
    this.slowCommands = this.quickCommands.slice();
    this.slowNames = new Array(size).fill(NO_NAME);
    for (const command of commands) this.add(command, newNames.get(command) ?? command.spec.name);
  }

  /** Adds a command under the name `text`, which must be in lower case. */
  private add(command: Command, text: string): void {
    const name = Buffer.from(text, 'latin1');
    if (this.find(name, 0, name.length) !== null) throw new Error(`two commands are named ${text}`);
    if (name.length <= QUICK_BYTES && ONLY_LETTERS.test(text)) {
      const low = foldedWord(name, 0, Math.min(name.length, 4));
      const high = foldedWord(name, 4, name.length);
      let slot = this.quickHome(low, high);
      while (this.quickCommands[slot] !== null) slot = (slot + 1) & this.mask;
      this.quickCommands[slot] = command;
      this.quickLow[slot] = low;
      this.quickHigh[slot] = high;
    } else {
      let slot = this.slowHome(name, 0, name.length);
      while (this.slowCommands[slot] !== null) slot = (slot + 1) & this.mask;
      this.slowCommands[slot] = command;
      this.slowNames[slot] = name;
    }
  }

  private quickHome(low: number, high: number): number {
    const mixed = Math.imul(low, 0x9e3779b1) ^ Math.imul(high, 0x85ebca6b);
    return (mixed ^ (mixed >>> 15)) & this.mask;
  }

  private slowHome(bytes: Uint8Array, start: number, end: number): number {
    let hash = end - start;
    for (let i = start; i < end; i++) hash = (Math.imul(hash, 31) + (bytes[i] | 0x20)) | 0;
    return (hash ^ (hash >>> 11)) & this.mask;
  }

  find(bytes: Uint8Array, start: number, end: number): Command | null {
    if (end - start <= QUICK_BYTES) {
      // No length check is needed: names of different lengths always produce different words, because no folded byte is
      // 0.
      const middle = Math.min(end, start + 4);
      const low = foldedWord(bytes, start, middle);
      const high = foldedWord(bytes, middle, end);
      for (let slot = this.quickHome(low, high); ; slot = (slot + 1) & this.mask) {
        const command = this.quickCommands[slot];
        if (command === null) break;
        if (this.quickLow[slot] === low && this.quickHigh[slot] === high) return command;
      }
    }
    return this.findSlow(bytes, start, end);
  }

  private findSlow(bytes: Uint8Array, start: number, end: number): Command | null {
    const length = end - start;
    for (let slot = this.slowHome(bytes, start, end); ; slot = (slot + 1) & this.mask) {
      const command = this.slowCommands[slot];
      if (command === null) return null;
      const name = this.slowNames[slot];
      if (name.length !== length) continue;
      let i = 0;
      while (i < length && lowerCase(bytes[start + i]) === name[i]) i++;
      if (i === length) return command;
    }
  }
}

/** Packs up to four bytes into a 32-bit word, setting bit 5 of each byte to fold case. */
function foldedWord(bytes: Uint8Array, start: number, end: number): number {
  let word = 0;
  for (let i = start; i < end; i++) word = (word << 8) | bytes[i] | 0x20;
  return word;
}

function lowerCase(byte: number): number {
  return byte >= 65 && byte <= 90 ? byte | 0x20 : byte;
}
