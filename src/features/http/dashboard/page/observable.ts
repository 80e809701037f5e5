/** A value that parts of the page show: they are drawn again when it changes. */
import { useEffect, useState } from 'preact/hooks';

/** Calls its listeners inside `set`, but only for another value: a change within the same object goes unnoticed. */
export class Observable<T> {
  private current: T;
  private readonly listeners = new Set<() => void>();

  constructor(value: T) {
    this.current = value;
  }

  get value(): T {
    return this.current;
  }

  set(value: T): void {
    if (Object.is(value, this.current)) return;
    this.current = value;
    for (const listener of this.listeners) listener();
  }

  /** Calls `listener` after each change. Returns the function that ends the subscription. */
  subscribe(listener: () => void): () => void {
    this.listeners.add(listener);
    return () => this.listeners.delete(listener);
  }
}

/** Returns the present value, and draws the calling component again after each change. */
export function useObserved<T>(observable: Observable<T>): T {
  const [, redraw] = useState({});
  const shown = observable.value;
  useEffect(() => {
    const end = observable.subscribe(() => redraw({}));
    // The value may have changed between the drawing and now.
    if (!Object.is(shown, observable.value)) redraw({});
    return end;
  }, [observable]);
  return shown;
}
