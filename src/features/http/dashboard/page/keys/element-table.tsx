/** The elements of a list, hash, set, sorted set or stream, in pages. */
import { useEffect, useState } from 'preact/hooks';
import type { Action } from '../action-dialog.tsx';
import { type Bytes, beginningOf, bytesOfText, isEditable, isText, shownBytes, textOfBytes } from '../byte-string.ts';
import { Refusal } from '../refusal.tsx';
import { wholeNumber } from '../units.ts';
import { type ShownKey, saveUnlessChanged } from './shown-key.ts';
import type { ValueKind, ValuePage, ValueRow } from './value-kinds.ts';

const PAGE_ELEMENTS = 100;
const PAGE_BYTES = 4 * 1024 * 1024;
const SHOWN_BYTES = 1000;

interface ElementTableProps extends ShownKey {
  readonly kind: ValueKind;
}

/**
 * Reloads the current page when `version` changes. The page size is reduced if the key's `bytes` indicate large
 * elements.
 */
export function ElementTable(props: ElementTableProps) {
  const { api, db, name, kind, version, bytes, ask } = props;
  /** The start positions of all pages up to the current one. */
  const [starts, setStarts] = useState<readonly Bytes[]>([kind.first]);
  const [count, setCount] = useState(0);
  const [page, setPage] = useState<ValuePage | null>(null);
  const [error, setError] = useState<Error | null>(null);
  // Reload after each change.
  useEffect(() => {
    const read = async () => {
      const total = Number(await api.run(kind.count(name), db));
      const max = elementsPerPage(total, bytes);
      const from = starts[starts.length - 1];
      const reply = await api.run(kind.read(name, from, max), db);
      setCount(total);
      setPage(kind.parse(reply, from, max));
      setError(null);
    };
    read().catch(setError);
  }, [api, db, name, kind, version, starts]);

  if (error !== null) return <Refusal error={error} />;
  if (page === null) return null;
  const { next } = page;
  return (
    <div class="value">
      <header>
        <h3>
          {wholeNumber(count)} {count === 1 ? kind.element : pluralOf(kind.element)}
        </h3>
        {kind.add === undefined ? null : (
          <button type="button" onClick={() => ask(addElement(props, kind.add!))}>
            Add
          </button>
        )}
      </header>
      <Elements {...props} rows={page.rows} />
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

function Elements(props: ElementTableProps & { rows: readonly ValueRow[] }) {
  const { kind, rows, ask } = props;
  const { edit, remove } = kind;
  return (
    <table class="elements">
      <thead>
        <tr>
          {kind.columns.map((column) => (
            <th key={column} scope="col">
              {column}
            </th>
          ))}
          {edit === undefined && remove === undefined ? null : (
            <th scope="col">
              <span class="unseen">Actions</span>
            </th>
          )}
        </tr>
      </thead>
      <tbody>
        {rows.map((row) => (
          <tr key={row.cells[0]}>
            {row.cells.map((cell, column) => (
              <td key={kind.columns[column]}>
                <Cell bytes={cell} />
              </td>
            ))}
            <td class="changes">
              {edit === undefined || !isEditable(row.cells[edit.column]) ? null : (
                <button type="button" onClick={() => ask(editElement(props, edit, row))}>
                  Edit
                </button>
              )}
              {remove === undefined ? null : (
                <button
                  type="button"
                  class="danger"
                  onClick={() => ask(removeElement(props, remove(props.name, row), row))}
                >
                  Delete
                </button>
              )}
            </td>
          </tr>
        ))}
      </tbody>
    </table>
  );
}

function Cell({ bytes }: { bytes: Bytes }) {
  const beginning = beginningOf(bytes, SHOWN_BYTES);
  const shown = isText(beginning) ? beginning.split('\n').map(shownBytes).join('\n') : shownBytes(beginning);
  return <bdi class="code">{bytes.length > SHOWN_BYTES ? `${shown} …` : shown}</bdi>;
}

function addElement({ api, db, name, kind }: ElementTableProps, add: NonNullable<ValueKind['add']>): Action {
  return {
    title: `Add ${kind.element}`,
    fields: add.columns.map((column) => ({ label: kind.columns[column] })),
    confirm: 'Add',
    run: (values) => api.run(add.write(name, values.map(bytesOfText)), db),
  };
}

function editElement(shown: ElementTableProps, edit: NonNullable<ValueKind['edit']>, row: ValueRow): Action {
  const { name, kind } = shown;
  const old = row.cells[edit.column];
  const label = kind.columns[edit.column];
  return {
    title: `Edit ${kind.element}`,
    text: shownBytes(beginningOf(row.cells[0], SHOWN_BYTES)),
    fields: [{ label, value: textOfBytes(old) ?? '', isLong: label === 'Value' }],
    confirm: 'Save',
    run: ([text]) => saveUnlessChanged(shown, edit.read(name, row), old, edit.write(name, row, bytesOfText(text))),
  };
}

function removeElement(
  { api, db, kind }: ElementTableProps,
  command: readonly (Bytes | number)[],
  row: ValueRow,
): Action {
  return {
    title: `Delete this ${kind.element}?`,
    text: shownBytes(beginningOf(row.cells[0], SHOWN_BYTES)),
    confirm: 'Delete',
    isDangerous: true,
    run: () => api.run(command, db),
  };
}
