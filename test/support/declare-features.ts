/**
 * Declares the features once per process. Vitest evaluates a setup file again for each test file, but not what it
 * imports.
 */
import '../../src/features/list.ts';
