/**
 * The base of all objects that have a method for each command: the synchronous form, the form with promises, and
 * transactions.
 */
import type { Command } from '../../engine/api/command.ts';
import { COMMANDS } from '../../features/list.ts';
import { skeinError } from '../errors.ts';
import { hasMethod, needsConnection } from './command-forms.ts';
import { type Signature, signatureOf } from './signature.ts';
import { explainForeignMethods } from './usage/foreign-methods.ts';

let signatures: readonly Signature[] | null = null;

/** Returns the signatures of all methods. They are made at first use, so a server without `db` starts no slower. */
export function allSignatures(): readonly Signature[] {
  return (signatures ??= COMMANDS.byId.filter(hasMethod).map(signatureOf));
}

/** Gives a class a method for each command, unless it has them. */
export function addMethods<T extends object>(
  { prototype }: { prototype: T },
  methodOf: (signature: Signature) => (this: T, ...given: never[]) => unknown,
): void {
  if (Object.hasOwn(prototype, allSignatures()[0].name)) return;
  for (const signature of allSignatures()) {
    if (signature.name in prototype) throw new Error(`Two methods are called ${signature.name}`);
    Object.defineProperty(prototype, signature.name, {
      value: methodOf(signature),
      writable: true,
      configurable: true,
    });
  }
  explainForeignMethods(prototype, allSignatures());
}

/** Throws if `call` must not run the command, because all callers share the connection. */
export function checkCallable(command: Command | null): void {
  if (command === null || command.isContainer || !needsConnection(command)) return;
  const name = command.fullName.replace('|', ' ').toUpperCase();
  const others = 'Use withDatabase(), multi(), watch() or subscribe() of the database, or a client';
  throw skeinError('SKEIN_INVALID_ARGUMENT', `${name} concerns a connection, so call() does not run it. ${others}`);
}
