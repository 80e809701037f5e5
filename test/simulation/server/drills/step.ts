/** Every third seed has a drill. Processes that run no server need this too, so it has a file of its own. */
export const DRILL_STEP = 3;
