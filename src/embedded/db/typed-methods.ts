/** Installs one method per command on the classes that implement `Db`, `AsyncDb` and `Multi`. */
import type { Command } from '../../engine/api/command.ts';
import { COMMANDS } from '../../features/list.ts';
import { skeinError } from '../errors.ts';
import { hasMethod, needsConnection } from './command-forms.ts';
import { type Signature, signatureOf } from './signature.ts';
import { explainForeignMethods } from './usage/foreign-methods.ts';

let signatures: readonly Signature[] | null = null;

/**
 * Returns the signatures of all methods. They are built on first use, so they do not slow down the startup of a server
 * whose `db` is unused.
 */
export function allSignatures(): readonly Signature[] {
  return (signatures ??= COMMANDS.byId.filter(hasMethod).map(signatureOf));
}

/** Adds a method for each command to a class's prototype. Does nothing if the methods were already added. */
export function addMethods<T extends object>(
  { prototype }: { prototype: T },
  methodOf: (signature: Signature) => (this: T, ...given: never[]) => unknown,
): void {
  if (Object.hasOwn(prototype, allSignatures()[0].name)) return;
  for (const signature of allSignatures()) {
    if (signature.name in prototype) throw new Error(`Duplicate method name ${signature.name}`);
    Object.defineProperty(prototype, signature.name, {
      value: methodOf(signature),
      writable: true,
      configurable: true,
    });
  }
  explainForeignMethods(prototype, allSignatures());
}

/**
 * Throws SKEIN_INVALID_ARGUMENT if the command uses connection state. `call` must not run such a command, because all
 * callers share one connection.
 */
export function checkCallable(command: Command | null): void {
  if (command === null || command.isContainer || !needsConnection(command)) return;
  const name = command.fullName.replace('|', ' ').toUpperCase();
  const others = 'Use withDatabase(), multi(), watch() or subscribe() instead, or a Redis client';
  throw skeinError('SKEIN_INVALID_ARGUMENT', `${name} uses connection state, so call() cannot run it. ${others}`);
}
