/**
 * A weak reference that can be pointed at another value. A `WeakRef` keeps its target alive until the running task ends, so with
 * one for each value, a long read could free none of them.
 */
export class WeakSlot<Value extends object> {
  #cell: WeakRef<{ value: Value }> | undefined;
  /** Keeps the cell alive while its value is in use. */
  readonly #cellByValue = new WeakMap<Value, object>();

  get(): Value | undefined {
    return this.#cell?.deref()?.value;
  }

  set(value: Value): void {
    const cell = this.#cell?.deref() ?? { value };
    this.#cellByValue.delete(cell.value);
    cell.value = value;
    this.#cellByValue.set(value, cell);
    this.#cell = new WeakRef(cell);
  }
}
