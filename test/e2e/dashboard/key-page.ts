/** Finds the parts of the key browser, and operates its dialogs. */
import type { Locator, Page } from 'playwright-core';
import { expect } from 'vitest';
import { TIMEOUT_MS } from '../../support/wait-until.ts';

/** The pane with the value of the selected key. */
export const details = (page: Page): Locator => page.locator('.key-details');
export const keyList = (page: Page): Locator => page.getByRole('region', { name: 'Keys', exact: true });

/** Waits until the list shows exactly these names, in any order. */
export async function expectNames(page: Page, names: readonly string[]): Promise<void> {
  const shown = async () => (await keyList(page).getByRole('link').allTextContents()).sort();
  await expect.poll(shown, { timeout: TIMEOUT_MS }).toEqual(names.toSorted());
}

/** Fills the fields of the dialog, presses its button, and returns the dialog. */
export async function submit(page: Page, button: string, ...values: string[]): Promise<Locator> {
  const dialog = page.getByRole('dialog');
  for (const [i, value] of values.entries()) await dialog.getByRole('textbox').nth(i).fill(value);
  await dialog.getByRole('button', { name: button, exact: true }).click();
  return dialog;
}

/** Like `submit`, and waits until the dialog has closed. */
export async function answer(page: Page, button: string, ...values: string[]): Promise<void> {
  await (await submit(page, button, ...values)).waitFor({ state: 'detached' });
}
