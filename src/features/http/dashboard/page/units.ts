/** Formats numbers for display, mostly with three significant digits and a unit. */

const LARGE = ['', ' k', ' M', ' G', ' T'];
const BYTES = [' B', ' KB', ' MB', ' GB', ' TB'];

function scaled(value: number, step: number, units: readonly string[]): string {
  let unit = 0;
  // Without the margin, 999.6 would be shown as 1000.
  while (Math.abs(value) >= (step === 1000 ? 999.5 : step * 0.9995) && unit < units.length - 1) {
    value /= step;
    unit++;
  }
  return `${threeDigits(value)}${units[unit]}`;
}

function threeDigits(value: number): string {
  const size = Math.abs(value);
  if (size >= 99.95 || Number.isInteger(value)) return String(Math.round(value));
  return value.toFixed(size >= 9.995 ? 1 : 2).replace(/\.?0+$/, '');
}

/** Returns a count such as `12.3 k`, in steps of 1000 up to T. */
export function shortNumber(value: number): string {
  return scaled(value, 1000, LARGE);
}

/** Returns every digit, in groups of three. */
export function wholeNumber(value: number): string {
  return Math.round(value).toLocaleString('en').replaceAll(',', '\u202f');
}

/** Returns a size with its unit. A KB has 1024 bytes, as in the settings. */
export function shortBytes(bytes: number): string {
  return scaled(bytes, 1024, BYTES);
}

/** Returns a duration in µs, ms or s, such as `1.25 ms`. */
export function shortMicros(micros: number): string {
  if (micros < 999.5) return `${threeDigits(micros)} µs`;
  if (micros < 999_500) return `${threeDigits(micros / 1000)} ms`;
  return `${threeDigits(micros / 1e6)} s`;
}

/** Formats a fraction as a percentage: 0.125 gives `12.5 %`. */
export function percent(share: number): string {
  return `${threeDigits(share * 100)} %`;
}

const SPANS: readonly [seconds: number, name: string][] = [
  [86_400, 'd'],
  [3600, 'h'],
  [60, 'min'],
  [1, 's'],
];

/** Returns a duration in its two largest units: `3 d 4 h`. */
export function shortDuration(seconds: number): string {
  seconds = Math.max(0, Math.round(seconds));
  const largest = SPANS.findIndex(([size]) => seconds >= size);
  if (largest === -1) return '0 s';
  const parts: string[] = [];
  for (const [size, name] of SPANS.slice(largest, largest + 2)) {
    const count = Math.floor(seconds / size);
    if (count > 0) parts.push(`${count} ${name}`);
    seconds %= size;
  }
  return parts.join(' ');
}

/**
 * Returns a measured value of any magnitude with up to 15 significant digits, which hides the rounding errors of binary
 * fractions. Very large and very small values get an exponent.
 */
export function exactNumber(value: number): string {
  const size = Math.abs(value);
  if (size >= 1e15 || (size > 0 && size < 1e-6)) return Number(value.toPrecision(15)).toExponential();
  return value
    .toLocaleString('en', { maximumSignificantDigits: 15, signDisplay: 'negative' })
    .replaceAll(',', '\u202f');
}
