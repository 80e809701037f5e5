/** Encodes the output rows of a pipeline into pages (row-pages.ts). */

import { copyOf } from '../../../../native-free-shm/bytes.ts';
import type { Budget } from '../../../engine/api/budget.ts';
import { NO_LATCH, type Steps } from '../../../engine/api/command-steps.ts';
import { ReplyWriter } from '../../../resp/reply-writer.ts';
import { LENGTH_BYTES } from './row-pages.ts';
import { ENTRY_BYTES, isList, numberText, type Row, rowBytes, type Value } from './row-values.ts';

/** A page is closed after the row that brings it to this size. */
const PAGE_BYTES = 64 * 1024;
const NO_LENGTH = Buffer.alloc(LENGTH_BYTES);

/** Encodes rows in one RESP version, and charges their bytes to the budget. `add` yields when the step should end. */
export class RowEncoder {
  rows = 0;
  private readonly pages: Buffer[] = [];
  private readonly out = new ReplyWriter(1024);
  private readonly budget: Budget;
  private readonly isWrapped: boolean;
  private readonly replyRows: number;
  private replyBytes = 0;

  /**
   * With `form` `wrapped`, each RESP3 row is nested in an outer map, as FT.AGGREGATE requires. Only the first
   * `replyRows` rows count towards the client's output limit; the rest go to a cursor.
   */
  constructor(resp: 2 | 3, budget: Budget, form: 'wrapped' | 'plain', replyRows = Number.POSITIVE_INFINITY) {
    this.replyRows = replyRows;
    this.isWrapped = resp === 3 && form === 'wrapped';
    this.out.resp = resp;
    this.budget = budget;
  }

  *add(row: Row): Steps {
    const { out, budget } = this;
    const start = out.pos;
    let maxBytes = rowBytes(row);
    for (const name of row.values.keys()) maxBytes += name.length;
    budget.hold(maxBytes);
    const isInReply = this.rows < this.replyRows;
    out.max = isInReply ? start + LENGTH_BYTES + budget.maxReplyBytes - this.replyBytes : Number.POSITIVE_INFINITY;
    out.raw(NO_LENGTH, 0, LENGTH_BYTES);
    if (this.isWrapped) {
      out.map(2);
      out.simple('values');
      out.emptyArray();
      out.simple('extra_attributes');
    }
    out.map(row.values.size);
    for (const [name, value] of row.values) {
      out.bulkText(name);
      if (isList(value)) yield* this.writeList(value);
      else this.write(value);
    }
    if (isInReply) {
      this.replyBytes += out.pos - start - LENGTH_BYTES;
      budget.checkReply(this.replyBytes);
    }
    out.buf.writeUInt32LE(out.pos - start - LENGTH_BYTES, start);
    budget.release(maxBytes - (out.pos - start));
    this.rows++;
    if (out.pos >= PAGE_BYTES) this.endPage();
    if (budget.needsPause(maxBytes)) yield NO_LATCH;
  }

  /** Returns all pages. `add` must not be called afterwards. */
  finish(): Buffer[] {
    if (this.out.pos > 0) this.endPage();
    return this.pages;
  }

  private write(value: number | string | null): void {
    if (value === null) this.out.null();
    else this.out.bulkText(typeof value === 'number' ? numberText(value) : value);
  }

  private *writeList(list: readonly Value[]): Steps {
    this.out.array(list.length);
    for (const element of list) {
      if (isList(element)) yield* this.writeList(element);
      else this.write(element);
      if (this.budget.needsPause(ENTRY_BYTES)) yield NO_LATCH;
    }
  }

  private endPage(): void {
    this.pages.push(copyOf(this.out.buf, 0, this.out.pos));
    this.out.rewind(0);
  }
}
