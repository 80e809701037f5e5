/** Faster imports for a server that runs from its TypeScript sources. */
import { registerHooks } from 'node:module';

/**
 * Installs a hook that resolves this thread's relative imports without file system access, which is possible because
 * they always specify the full file name. Otherwise Node.js checks for each module whether the file exists, whether it
 * is a symbolic link, and which package.json applies. That is a third of the CPU time that a worker needs to load its
 * 375 modules.
 *
 * `from` is the caller's file name. The function does nothing in the bundle (build.ts), which has only a few dozen
 * files.
 */
export function findModulesByPath(from: string): void {
  if (!from.endsWith('.ts')) return;
  registerHooks({
    resolve(specifier, context, nextResolve) {
      if (!specifier.startsWith('.') || !specifier.endsWith('.ts') || context.parentURL === undefined)
        return nextResolve(specifier, context);
      return { url: new URL(specifier, context.parentURL).href, format: 'module-typescript', shortCircuit: true };
    },
  });
}
