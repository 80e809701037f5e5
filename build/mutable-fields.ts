/**
 * Tells V8 in each constructor which fields of the class are mutable, and which contain fractions.
 *
 * V8 assumes that a field is constant until it is assigned a second time, and that a field contains small integers
 * until it gets a fraction. When an assumption fails, V8 discards all optimized code that depends on the field or on
 * its class. Many fields of the command path first change long after startup, such as when a client first waits for a
 * latch, and each such change would deoptimize 20 to 55 functions at once.
 *
 *   count = 0;             ──►   count = this.count = 0;
 *   spunMs = 0;            ──►   spunMs = (this.spunMs = 0.5, 0);
 *   buf: Buffer;           ──►   `this.buf = this.buf` at the end of the constructor
 *   readonly words = …;    ──►   unchanged
 */
import type { Plugin } from 'rolldown';
import { type ESTree, parseSync, Visitor } from 'rolldown/utils';

/** The names of fields that contain durations or clock readings. */
const TIME_NAME = /(Ms|Micros)$/;

interface Insertion {
  readonly at: number;
  readonly text: string;
}

/** Most modules are part of several bundles, so the result for each text is cached. */
const results = new Map<string, string>();

/** Plugin that applies `withMutableFields` to every module. */
export const MUTABLE_FIELDS: Plugin = {
  name: 'mutable fields',
  transform: {
    filter: { id: /\.ts$/, code: 'class ' },
    handler(code, id) {
      if (!results.has(code)) results.set(code, withMutableFields(id, code));
      return results.get(code);
    },
  },
};

/** Returns the TypeScript source `code` with a second assignment for each field that is not `readonly`. */
export function withMutableFields(path: string, code: string): string {
  const { program, errors } = parseSync(path, code);
  if (errors.length > 0) throw new Error(`${path}: ${errors[0].message}`);
  const insertions: Insertion[] = [];
  new Visitor({ ClassBody: ({ body }) => void insertions.push(...insertionsFor(body)) }).visit(program);
  insertions.sort((a, b) => b.at - a.at);
  return insertions.reduce((rest, { at, text }) => rest.slice(0, at) + text + rest.slice(at), code);
}

function insertionsFor(members: readonly ESTree.ClassElement[]): Insertion[] {
  const constructorEnd = members.flatMap((member) =>
    member.type === 'MethodDefinition' && member.kind === 'constructor' && member.value.body !== null
      ? [member.value.body.end - 1]
      : [],
  );
  return members.flatMap((field) => {
    if (field.type !== 'PropertyDefinition' || field.key.type !== 'Identifier') return [];
    if (field.readonly || field.static || field.computed || field.declare) return [];
    const { name } = field.key;
    const { value } = field;
    if (value === null) {
      // An optional field, or one with `!`, need not exist when the constructor returns.
      const isAssigned = !field.optional && !field.definite;
      return isAssigned ? constructorEnd.map((at) => ({ at, text: `;this.${name} = this.${name};` })) : [];
    }
    if (!TIME_NAME.test(name) || !isNumber(value)) return [{ at: value.start, text: `this.${name} = ` }];
    return [
      { at: value.start, text: `(this.${name} = 0.5, ` },
      { at: value.end, text: ')' },
    ];
  });
}

function isNumber(node: ESTree.Expression): boolean {
  return node.type === 'UnaryExpression'
    ? isNumber(node.argument)
    : node.type === 'Literal' && typeof node.value === 'number';
}
