/** The dialogs that add, edit and delete an element, and the permissions that they need. */
import type { Action } from '../action-dialog.tsx';
import { type Bytes, beginningOf, bytesOfText, shownName, textOfBytes } from '../byte-string.ts';
import type { Command } from '../server-api.ts';
import { commandsOfWriteIf, writeIf } from './checked-write.ts';
import { type ShownKey, saveUnlessChanged } from './shown-key.ts';
import type { ValueKind, ValueRow } from './value-kinds.ts';

const SHOWN_NAME_BYTES = 1000;

export interface ShownElements extends ShownKey {
  readonly kind: ValueKind;
}

/** Each is true if the type has the action and the user may take it. Only then may its function be called. */
export interface ElementRights {
  readonly add: boolean;
  readonly edit: boolean;
  readonly remove: boolean;
}

/** ACL rules do not depend on elements, so the commands are checked with placeholders. */
export async function elementRights({ api, db, name, kind }: ShownElements): Promise<ElementRights> {
  const cells: Bytes[] = ['0', '0'];
  const row = { cells };
  const writing = (write?: Command, read?: Command): Command[] =>
    write === undefined ? [] : read === undefined ? [write] : commandsOfWriteIf(name, read, write);
  const [add, edit, remove] = await api.mayRun(
    [
      writing(kind.add?.write(name, cells), kind.add?.read?.(name, cells)),
      writing(kind.edit?.write(name, row, '0'), kind.edit?.read(name, row)),
      writing(kind.remove?.(name, row)),
    ],
    db,
  );
  return { add, edit, remove };
}

const nameOf = ({ cells }: ValueRow): string => shownName(beginningOf(cells[0], SHOWN_NAME_BYTES));

/** Returns the action that adds an element. It fails instead of replacing an element that exists. */
export function addElement({ api, db, name, kind }: ShownElements): Action {
  const add = kind.add!;
  return {
    title: `Add ${kind.element}`,
    fields: add.columns.map((column) => ({ label: kind.columns[column] })),
    confirm: 'Add',
    async run(texts) {
      const values = texts.map(bytesOfText);
      const [write, read] = [add.write(name, values), add.read?.(name, values)];
      const isAdded =
        read === undefined
          ? (await api.run(write, db)) !== 0
          : await writeIf(api, db, { name, read, expected: null, writes: [write] });
      if (!isAdded) throw new Error(`This ${kind.element} already exists. Nothing was changed.`);
    },
  };
}

/** Returns the action that edits a row. It fails if another client has changed the element since it was read. */
export function editElement(shown: ShownElements, row: ValueRow): Action {
  const { name, kind } = shown;
  const edit = kind.edit!;
  const old = row.cells[edit.column];
  const label = kind.columns[edit.column];
  return {
    title: `Edit ${kind.element}`,
    text: nameOf(row),
    fields: [{ label, value: textOfBytes(old) ?? '', isLong: label === 'Value' }],
    confirm: 'Save',
    run: ([text]) => saveUnlessChanged(shown, edit.read(name, row), old, edit.write(name, row, bytesOfText(text))),
  };
}

/** Returns the action that deletes one of `count` elements. Its title says if the key is deleted with it. */
export function removeElement({ api, db, name, kind }: ShownElements, row: ValueRow, count: number): Action {
  const deletesKey = count === 1 && !kind.canBeEmpty;
  return {
    title: deletesKey ? `Delete the last ${kind.element}, and with it the key?` : `Delete this ${kind.element}?`,
    text: nameOf(row),
    confirm: 'Delete',
    isDangerous: true,
    run: () => api.run(kind.remove!(name, row), db),
  };
}
