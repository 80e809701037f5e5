/** The elements of a list, hash, set, sorted set or stream, in pages. */
import { useEffect, useState } from 'preact/hooks';
import { type Bytes, beginningOf, isEditable, isText, shownBytes, shownName } from '../byte-string.ts';
import { useLoaded } from '../loaded-answer.ts';
import { Refusal } from '../refusal.tsx';
import { shortBytes, wholeNumber } from '../units.ts';
import {
  addElement,
  type ElementRights,
  editElement,
  elementRights,
  removeElement,
  type ShownElements,
} from './element-actions.ts';
import { expiryText } from './time-to-live.ts';
import type { ValuePage, ValueRow } from './value-kinds.ts';

const PAGE_ELEMENTS = 100;
const PAGE_BYTES = 4 * 1024 * 1024;
/** A cell shows this much until it is expanded. */
const SHOWN_BYTES = 1000;
const SHOWN_LINES = 12;
const EXPANDED_BYTES = 1024 * 1024;

interface LoadedPage extends ValuePage {
  /** The number of elements of the key. */
  readonly count: number;
  readonly may: ElementRights;
}

async function readPage(shown: ShownElements, from: Bytes): Promise<LoadedPage> {
  const { api, db, name, kind, bytes } = shown;
  const count = Number(await api.run(kind.count(name), db));
  const max = elementsPerPage(count, bytes);
  const { rows, next } = kind.parse(await api.run(kind.read(name, from, max), db), from, max);
  return { count, next, rows: await withExpiries(shown, rows), may: await elementRights(shown) };
}

/** Adds the times to live, if the type has them and the user may read them. */
async function withExpiries({ api, db, name, kind }: ShownElements, rows: readonly ValueRow[]) {
  if (kind.expiries === undefined || rows.length === 0) return rows;
  const command = kind.expiries(name, rows);
  const [isPermitted] = await api.mayRun([[command]], db);
  const ttls = isPermitted ? ((await api.run(command, db)) as number[]) : [];
  return rows.map((row, i) => ({ ...row, ttlMs: ttls[i] }));
}

/**
 * Reloads the current page when `version` changes. The page size is reduced if the key's `bytes` indicate large
 * elements.
 */
export function ElementTable(props: ShownElements) {
  const { api, db, name, kind, version, ask } = props;
  /** The start positions of all pages up to the current one. */
  const [starts, setStarts] = useState<readonly Bytes[]>([kind.first]);
  const from = starts[starts.length - 1];
  const { value: page, error } = useLoaded(() => readPage(props, from), [api, db, name, kind, version, from]);
  // Go back if the last page has become empty. A scan may return an empty page before its end.
  useEffect(() => {
    if (page?.rows.length === 0 && page.next === null && starts.length > 1) setStarts(starts.slice(0, -1));
  }, [page]);

  if (error !== null) return <Refusal error={error} />;
  if (page === null) return null;
  const { count, next, may } = page;
  return (
    <div class="value">
      <header>
        <h3>
          {wholeNumber(count)} {count === 1 ? kind.element : pluralOf(kind.element)}
        </h3>
        {!may.add ? null : (
          <button type="button" onClick={() => ask(addElement(props))}>
            Add
          </button>
        )}
      </header>
      <Elements shown={props} page={page} />
      {starts.length === 1 && next === null ? null : (
        <footer class="pages">
          <button type="button" disabled={starts.length === 1} onClick={() => setStarts(starts.slice(0, -1))}>
            Previous
          </button>
          <span class="quiet">Page {starts.length}</span>
          <button type="button" disabled={next === null} onClick={() => setStarts([...starts, next!])}>
            Next
          </button>
        </footer>
      )}
    </div>
  );
}

/** Returns the page size, which is smaller for large elements. */
function elementsPerPage(count: number, bytes: number): number {
  const each = bytes / Math.max(1, count);
  return Math.max(1, Math.min(PAGE_ELEMENTS, Math.floor(PAGE_BYTES / Math.max(1, each))));
}

function pluralOf(element: string): string {
  return element.endsWith('y') ? `${element.slice(0, -1)}ies` : `${element}s`;
}

function Elements({ shown, page: { rows, count, may } }: { shown: ShownElements; page: LoadedPage }) {
  const { kind, ask } = shown;
  const hasExpiries = rows.some(({ ttlMs = -1 }) => ttlMs >= 0);
  const hasActions = may.edit || may.remove;
  return (
    <table class="elements">
      <thead>
        <tr>
          {[...kind.columns, ...(hasExpiries ? ['Expires'] : [])].map((column) => (
            <th key={column} scope="col">
              {column}
            </th>
          ))}
          {hasActions ? (
            <th scope="col">
              <span class="unseen">Actions</span>
            </th>
          ) : null}
        </tr>
      </thead>
      <tbody>
        {rows.map((row) => (
          <tr key={row.cells[0]}>
            {row.cells.map((cell, column) => (
              <td key={kind.columns[column]}>
                <Cell bytes={cell} isName={column === 0} />
              </td>
            ))}
            {hasExpiries ? <td class="expiry">{expiryText(row.ttlMs ?? -1)}</td> : null}
            {hasActions ? (
              <td class="changes">
                {may.edit && isEditable(row.cells[kind.edit!.column]) ? (
                  <button type="button" onClick={() => ask(editElement(shown, row))}>
                    Edit
                  </button>
                ) : null}
                {may.remove ? (
                  <button type="button" class="danger" onClick={() => ask(removeElement(shown, row, count))}>
                    Delete
                  </button>
                ) : null}
              </td>
            ) : null}
          </tr>
        ))}
      </tbody>
    </table>
  );
}

/** The first cell of a row identifies the element, so it is shown as a name. Other texts keep their line breaks. */
function Cell({ bytes, isName }: { bytes: Bytes; isName: boolean }) {
  const [isExpanded, setIsExpanded] = useState(false);
  const short = beginningOf(bytes, SHOWN_BYTES).split('\n', SHOWN_LINES).join('\n');
  const part = isExpanded ? beginningOf(bytes, EXPANDED_BYTES) : short;
  const lines = isText(part) ? part.split('\n') : [part];
  const text = isName ? shownName(part) : lines.map(shownBytes).join('\n');
  const more = bytes.length > EXPANDED_BYTES ? `the first ${shortBytes(EXPANDED_BYTES)} of` : 'all';
  return (
    <>
      <bdi class="code">{part.length < bytes.length ? `${text} …` : text}</bdi>
      {short.length === bytes.length ? null : (
        <button type="button" class="expand" aria-expanded={isExpanded} onClick={() => setIsExpanded(!isExpanded)}>
          {isExpanded ? 'Show less' : `Show ${more} ${shortBytes(bytes.length)}`}
        </button>
      )}
    </>
  );
}
