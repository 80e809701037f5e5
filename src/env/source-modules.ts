/** Faster imports for a server that runs from its TypeScript sources. */
// The module is imported as a whole, because Node.js before 22.15 has no registerHooks, which the bundle does not need.
import nodeModule from 'node:module';

/**
 * Resolves relative imports in this thread without file access: they always name the complete path. Otherwise Node.js
 * checks for each module whether the file exists, whether it is a link, and which package.json applies: a third of the
 * CPU time that a worker needs to load its 375 modules. Not needed by the bundle (build.ts), which has a few dozen
 * files.
 *
 * `from` is the file name of the caller.
 */
export function findModulesByPath(from: string): void {
  if (!from.endsWith('.ts') || typeof nodeModule.registerHooks !== 'function') return;
  nodeModule.registerHooks({
    resolve(specifier, context, nextResolve) {
      if (!specifier.startsWith('.') || !specifier.endsWith('.ts') || context.parentURL === undefined)
        return nextResolve(specifier, context);
      return { url: new URL(specifier, context.parentURL).href, format: 'module-typescript', shortCircuit: true };
    },
  });
}
