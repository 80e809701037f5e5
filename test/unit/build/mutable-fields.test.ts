/** The build plugin that assigns mutable fields twice: which fields it changes, and that their values stay the same. */
import { stripTypeScriptTypes } from 'node:module';
import { runInNewContext } from 'node:vm';
import { expect, test } from 'vitest';
import { withMutableFields } from '../../../build/mutable-fields.ts';

/** Constructs a class with these members, and returns the values that the instance's field `name` got, in order. */
function valuesOf(name: string, members: string): unknown[] {
  const values: unknown[] = [];
  const defineProperty = (target: object, key: string, descriptor: PropertyDescriptor): boolean => {
    if (key === name && descriptor.value !== undefined) values.push(descriptor.value);
    return Reflect.defineProperty(target, key, descriptor);
  };
  // A base constructor that returns a proxy makes the proxy the instance.
  const source = `let calls = 0; class Base { constructor() { return observed; } } new (class extends Base { ${members} })();`;
  runInNewContext(stripTypeScriptTypes(withMutableFields('main.ts', source)), {
    observed: new Proxy({}, { defineProperty }),
  });
  return values;
}

test.each([
  ['a field with an initializer', 'x', 'private x: number = 7;', [7, 7]],
  ['an initializer with a side effect', 'x', 'x = ++calls;', [1, 1]],
  ['an initializer in parentheses', 'x', 'x = (calls++, 3) as number;', [3, 3]],
  ['a field after characters outside ASCII', 'x', "y = 'é😀'; x = this.y.length;", [3, 3]],
  ['a field that the constructor assigns', 'x', 'x: number; constructor() { super(); this.x = 2 }', [2, 2]],
  ['a duration', 'spunMs', 'spunMs = 0;', [0.5, 0]],
  ['a negative time', 'atMicros', 'atMicros = -1;', [0.5, -1]],
  ['a field that is named like a duration but is no number', 'nowMs', "nowMs = 'clock';", ['clock', 'clock']],
])('assigns %s twice', (_, name, members, values) => {
  expect(valuesOf(name, members)).toEqual(values);
});

test.each([
  'readonly x = 1;',
  'readonly xMs = 0;',
  'static x = 1;',
  'x?: number; constructor() {}',
  'x!: number; constructor() {}',
  'declare x: number; constructor() {}',
])('leaves `%s` unchanged', (members) => {
  const source = `class A { ${members} }`;
  expect(withMutableFields('main.ts', source)).toBe(source);
});
