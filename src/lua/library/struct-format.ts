/** Parses the format strings of the struct library one option at a time, tracking endianness and alignment. */
import { badArgument } from '../runtime/arguments.ts';
import { spend } from '../runtime/limits.ts';
import { LuaError } from '../runtime/lua-errors.ts';

const MAX_INT = 2 ** 31 - 1;
const MAX_INTEGER_BYTES = 32;
const DEFAULT_ALIGNMENT = 8;
/** The size in bytes of each fixed-size option. */
const SIZES: Record<string, number> = { b: 1, B: 1, h: 2, H: 2, l: 8, L: 8, T: 8, f: 4, d: 8, x: 1 };
const INTEGERS = 'bBhHlLTiI';

/** A cursor over one format string, which ends at the first NUL byte. Throws LuaError for an invalid option or size. */
export class StructFormat {
  option = '';
  /**
   * The size in bytes of the current option's value. It is 0 for a variable-length value and for an option without a
   * value.
   */
  size = 0;
  isBigEndian = false;
  private alignment = 1;
  private at = 0;
  private readonly text: string;
  /** The name of the library function, for errors. */
  private readonly name: string;

  constructor(text: string, name: string) {
    const end = text.indexOf('\0');
    this.text = end < 0 ? text : text.slice(0, end);
    this.name = name;
  }

  /** Reads the next option. Returns false if there is none. */
  next(): boolean {
    if (this.at === this.text.length) return false;
    spend(1);
    this.option = this.text[this.at++]!;
    this.size = this.readSize();
    return true;
  }

  get isInteger(): boolean {
    return INTEGERS.includes(this.option);
  }

  private readSize(): number {
    const { option } = this;
    if (option === 'c') return this.readNumber(1);
    if (option !== 'i' && option !== 'I') return SIZES[option] ?? 0;
    const size = this.readNumber(4);
    if (size > MAX_INTEGER_BYTES) {
      throw new LuaError(`integral size ${size} is larger than limit of ${MAX_INTEGER_BYTES}`, 1);
    }
    return size;
  }

  private readNumber(otherwise: number): number {
    let n = 0;
    const start = this.at;
    for (; this.at < this.text.length; this.at++) {
      const digit = this.text.charCodeAt(this.at) - 0x30;
      if (digit < 0 || digit > 9) break;
      n = n * 10 + digit;
      if (n > MAX_INT) throw new LuaError('integral size overflow', 1);
    }
    return this.at === start ? otherwise : n;
  }

  /** Returns the number of padding bytes needed at `position` to align the current option's value. */
  padding(position: number): number {
    if (this.size === 0 || this.option === 'c') return 0;
    const size = Math.min(this.size, this.alignment);
    return (size - (position & (size - 1))) & (size - 1);
  }

  /**
   * Applies a control option (endianness or alignment), which has no value and affects the options after it. Throws for
   * an unknown option.
   */
  control(): void {
    const { option } = this;
    if (option === ' ') return;
    if (option === '>') this.isBigEndian = true;
    else if (option === '<') this.isBigEndian = false;
    else if (option === '!') {
      const alignment = this.readNumber(DEFAULT_ALIGNMENT);
      if (alignment === 0 || (alignment & (alignment - 1)) !== 0) {
        throw new LuaError(`alignment ${alignment} is not a power of 2`, 1);
      }
      this.alignment = alignment;
    } else badArgument(1, this.name, `invalid format option '${option}'`);
  }
}
