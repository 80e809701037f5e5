/** The lines of a section of INFO. */
import { humanBytes } from './human-bytes.ts';

export class InfoFields {
  text = '';

  add(name: string, value: string | number): void {
    this.text += `${name}:${value}\r\n`;
  }

  /** Fields for things that never happen in this version. */
  zeros(...names: string[]): void {
    for (const name of names) this.add(name, 0);
  }

  bytes(name: string, bytes: number): void {
    this.add(name, bytes);
    this.add(`${name}_human`, humanBytes(bytes));
  }
}
