/** printf's conversions of numbers, with flags, width and precision. */
import { exponentialDigits, exponentOfC, fixedDigits, generalDigits } from '../runtime/number-digits.ts';
import { textOfNotFinite } from '../runtime/number-texts.ts';

/** One printf conversion specification: `%`, flags (`-+ #0`), width, precision and a conversion letter. */
export interface Conversion {
  /** One of c d i o u x X e E f g G q s; others are not valid. */
  letter: string;
  isLeft: boolean;
  hasPlus: boolean;
  hasSpace: boolean;
  isAlternate: boolean;
  hasZeros: boolean;
  width: number;
  /** The precision, or -1 if none is given. */
  precision: number;
}

const MIN_INTEGER = -(2 ** 63);
const DEFAULT_PRECISION = 6;

/** Pads with spaces to the width of the conversion, on the right for the flag `-`. Never truncates. */
export function padded(conversion: Conversion, text: string): string {
  return conversion.isLeft ? text.padEnd(conversion.width) : text.padStart(conversion.width);
}

/** Pads a number to its width. Zeros, if they are asked for, go between the sign or prefix and the digits. */
function withPrefix(conversion: Conversion, prefix: string, digits: string, mayHaveZeros: boolean): string {
  if (mayHaveZeros && conversion.hasZeros && !conversion.isLeft) {
    return prefix + digits.padStart(conversion.width - prefix.length, '0');
  }
  return padded(conversion, prefix + digits);
}

function signOf(conversion: Conversion, isNegative: boolean): string {
  if (isNegative) return '-';
  return conversion.hasPlus ? '+' : conversion.hasSpace ? ' ' : '';
}

/** Formats %d and %i. A number that does not fit into 64 bits becomes -2^63. */
export function formatSigned(conversion: Conversion, n: number): string {
  const whole = n >= MIN_INTEGER && n < -MIN_INTEGER ? Math.trunc(n) : MIN_INTEGER;
  return formatInteger(conversion, signOf(conversion, whole < 0), wholeDigits(Math.abs(whole)));
}

function wholeDigits(n: number): string {
  return Number.isSafeInteger(n) ? `${n}` : `${BigInt(n)}`;
}

/** Applies precision and width to the digits of an integer. `prefix` is a sign or 0x. */
function formatInteger(conversion: Conversion, prefix: string, digits: string): string {
  const { precision } = conversion;
  // As in C, the value 0 with an explicit precision of 0 produces no digits.
  const shown = precision >= 0 ? (digits === '0' ? '' : digits).padStart(precision, '0') : digits;
  return withPrefix(conversion, prefix, shown, precision < 0);
}

/** Formats %o, %u, %x and %X. */
export function formatUnsigned(conversion: Conversion, n: number): string {
  const { letter, isAlternate } = conversion;
  const value = unsignedOf(n);
  let digits = value.toString(letter === 'u' ? 10 : letter === 'o' ? 8 : 16);
  if (letter === 'o' && isAlternate && (value !== 0n || conversion.precision === 0)) {
    const octal = value === 0n ? '' : digits;
    return withPrefix(
      conversion,
      '',
      `0${octal}`.padStart(Math.max(conversion.precision, 0), '0'),
      conversion.precision < 0,
    );
  }
  const prefix = isAlternate && value !== 0n && letter !== 'u' ? `0${letter}` : '';
  if (letter === 'X') digits = digits.toUpperCase();
  return formatInteger(conversion, prefix, digits);
}

/** Casts a double to an unsigned 64-bit integer, as C does on x86-64. */
function unsignedOf(n: number): bigint {
  if (n >= 2 ** 64) return 0n;
  if (n > MIN_INTEGER) return BigInt.asUintN(64, BigInt(Math.trunc(n)));
  return 2n ** 63n;
}

/** Formats %e, %E, %f, %g and %G. */
export function formatFloat(conversion: Conversion, n: number): string {
  const size = Math.abs(n);
  const hasDigits = size < Number.POSITIVE_INFINITY;
  let digits = hasDigits ? digitsOf(conversion, size) : textOfNotFinite(size);
  const isNegative = n < 0 || Object.is(n, -0) || digits.startsWith('-');
  if (digits.startsWith('-')) digits = digits.slice(1);
  if (conversion.letter < 'a') digits = digits.toUpperCase();
  return withPrefix(conversion, signOf(conversion, isNegative), digits, hasDigits);
}

function digitsOf(conversion: Conversion, size: number): string {
  const { letter, isAlternate } = conversion;
  const precision = conversion.precision < 0 ? DEFAULT_PRECISION : conversion.precision;
  if (letter === 'g' || letter === 'G') return generalDigits(size, precision, isAlternate);
  const point = isAlternate && precision === 0 ? '.' : '';
  if (letter === 'f') return fixedDigits(size, precision) + point;
  const text = exponentialDigits(size, precision);
  const mark = text.indexOf('e');
  return text.slice(0, mark) + point + exponentOfC(Number(text.slice(mark + 1)));
}
