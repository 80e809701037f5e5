/** Converts the object that describes a vector field of `ftCreate` or `ftAlter` into arguments of the command. */
import type { Signature } from '../signature.ts';
import { invalidCall } from '../usage/argument-errors.ts';
import type { VectorField } from './value-types.ts';

const ATTRIBUTES = new Map<string, string>(
  Object.entries({
    type: 'TYPE',
    dim: 'DIM',
    metric: 'DISTANCE_METRIC',
    m: 'M',
    efConstruction: 'EF_CONSTRUCTION',
    efRuntime: 'EF_RUNTIME',
    epsilon: 'EPSILON',
  } satisfies Record<Exclude<keyof VectorField, 'algorithm'>, string>),
);

/** Returns the arguments that follow VECTOR. The server checks their values. */
export function vectorWords(field: Partial<VectorField>, signature: Signature): unknown[] {
  const { algorithm = 'HNSW', type = 'FLOAT32', ...others } = field;
  const attributes = Object.entries({ type, ...others }).flatMap(([name, value]) => {
    if (!ATTRIBUTES.has(name))
      throw invalidCall(signature, `takes algorithm, ${[...ATTRIBUTES.keys()].join(', ')} for a vector, not ${name}`);
    return value === undefined ? [] : [ATTRIBUTES.get(name), value];
  });
  return [algorithm, attributes.length, ...attributes];
}
