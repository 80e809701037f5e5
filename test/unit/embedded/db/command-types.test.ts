import { expect, test } from 'vitest';
import { allSignatures } from '../../../../src/embedded/db/typed-methods.ts';
import { methodResults } from '../../../../src/embedded/db/values/method-results.ts';

test('each method has its result in method-results.ts, and each result there has a method', () => {
  const names = allSignatures().map(({ command }) => command.fullName);
  expect([...methodResults().keys()].sort()).toEqual(names.sort());
});

test('each condition of a result type names an option or a parameter of its method', () => {
  for (const { name, results, options, parameters } of allSignatures()) {
    const known = ['bigint', ...options.keys(), ...parameters.map((parameter) => parameter.name)];
    const conditions = results.map(({ condition }) => condition);
    expect([name, conditions.filter((one) => !known.includes(one))]).toEqual([name, ['otherwise']]);
  }
});

test('no method has two options with one name', () => {
  for (const { name, parts, options } of allSignatures())
    expect(parts.filter(({ kind }) => kind === 'option').length, name).toBe(options.size);
});
