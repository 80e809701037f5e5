/**
 * Declares the features once per process. Vitest re-evaluates a setup file for each test file, but not the modules that
 * it imports.
 */
import '../../src/features/list.ts';
