/** The theme switch: light, dark, or the system's setting. */
import { useState } from 'preact/hooks';

const THEMES = ['auto', 'light', 'dark'] as const;
type Theme = (typeof THEMES)[number];
const NAME = 'theme';

function keptTheme(): Theme {
  try {
    return THEMES.find((theme) => theme === localStorage.getItem(NAME)) ?? 'auto';
  } catch {
    return 'auto'; // A browser can deny access to storage.
  }
}

/** Sets `data-theme` on the document, by default to the stored choice. It stores nothing itself. */
export function applyTheme(theme: Theme = keptTheme()): void {
  document.documentElement.dataset['theme'] = theme;
}

/**
 * Calls `listener` when the theme changes, so that drawings can update their colours. Returns a function that
 * unsubscribes.
 */
export function onThemeChange(listener: () => void): () => void {
  const chosen = new MutationObserver(listener);
  chosen.observe(document.documentElement, { attributeFilter: ['data-theme'] });
  const system = matchMedia('(prefers-color-scheme: dark)');
  system.addEventListener('change', listener);
  return () => {
    chosen.disconnect();
    system.removeEventListener('change', listener);
  };
}

/** Applies a choice at once, and keeps it in localStorage if the browser allows that. */
export function ThemeChoice() {
  const [theme, setTheme] = useState(keptTheme);
  const choose = (chosen: Theme) => {
    setTheme(chosen);
    applyTheme(chosen);
    try {
      localStorage.setItem(NAME, chosen);
    } catch {}
  };
  return (
    <label class="theme">
      <span class="unseen">Colours</span>
      <select value={theme} onChange={(event) => choose(event.currentTarget.value as Theme)}>
        <option value="auto">Auto</option>
        <option value="light">Light</option>
        <option value="dark">Dark</option>
      </select>
    </label>
  );
}
