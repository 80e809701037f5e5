/** The lines of a section of INFO. */
import { humanBytes } from './human-bytes.ts';

/** Collects `name:value` lines in `text`. */
export class InfoFields {
  text = '';

  add(name: string, value: string | number): void {
    this.text += `${name}:${value}\r\n`;
  }

  /** Adds fields with the value 0, for things that never happen in this version. */
  zeros(...names: string[]): void {
    for (const name of names) this.add(name, 0);
  }

  bytes(name: string, bytes: number): void {
    this.add(name, bytes);
    this.add(`${name}_human`, humanBytes(bytes));
  }
}
