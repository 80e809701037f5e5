/**
 * Stores the login in sessionStorage, so that it survives a page reload. It is discarded when the tab closes, and is
 * not visible to other tabs.
 */
import type { Login } from './server-api.ts';

const NAME = 'login';

/** Returns the login of this tab, or null if there is none or the storage cannot be read. */
export function keptLogin(): Login | null {
  try {
    return JSON.parse(sessionStorage.getItem(NAME) ?? 'null');
  } catch {
    return null; // The browser may deny access to storage.
  }
}

/** Stores the login, with its password in plain text, in sessionStorage. Storage errors are ignored. */
export function keepLogin(login: Login): void {
  try {
    sessionStorage.setItem(NAME, JSON.stringify(login));
  } catch {}
}

/** Removes the stored login, if there is one. Never throws. */
export function forgetLogin(): void {
  try {
    sessionStorage.removeItem(NAME);
  } catch {}
}
