/**
 * The compiler's state for the function that it is compiling: its variables, and the prices of its code.
 *
 * Each variable gets a unique name in the generated code, so that no text of a script ends up there, and no inner block shadows a
 * variable.
 *
 * V8 gives each variable and each pending operand a slot in the stack frame. To keep a frame close to its `words`, the compiler
 * puts the operands of deep or wide expressions into scratch variables, of which all but the first few live on the heap.
 */

/** Scratch variables that stay in the stack frame. */
const SCRATCH_IN_FRAME = 10;

export interface Variable {
  /** The variable's name in the generated code. */
  readonly id: string;
  readonly owner: FunctionScope;
}

export class FunctionScope {
  readonly parent: FunctionScope | undefined;
  readonly isVariadic: boolean;
  /** The variables of the current block and the enclosing ones, by name. */
  #blocks: Map<string, Variable>[] = [];
  /** Names for intermediate results, declared at the start of the function. */
  readonly temporaries: string[] = [];
  /** The steps that it costs to run all of the current loop body, or of the function without its loops, once. */
  price = 0;
  /** The stack words that a call of the function takes. */
  words = 24;
  /** The syntax nodes and variables of the same code as `price`. Level 1 has no price for literals, variables and assignments. */
  size = 0;
  /** The depth of the expression that is being compiled, within its statement. */
  nesting = 0;
  /** The number of scratch variables that the current statement and the enclosing ones use. */
  scratchInUse = 0;
  #scratchCount = 0;

  constructor(parent: FunctionScope | undefined, isVariadic: boolean) {
    this.parent = parent;
    this.isVariadic = isVariadic;
  }

  open(): void {
    this.#blocks.push(new Map());
  }

  close(): void {
    this.#blocks.pop();
  }

  declare(name: string, id: string): string {
    this.#blocks.at(-1)!.set(name, { id, owner: this });
    this.words += 2;
    this.size++;
    return id;
  }

  /** Returns a variable that is reserved until the end of the current statement. */
  scratch(): string {
    this.size++;
    this.#scratchCount = Math.max(this.#scratchCount, ++this.scratchInUse);
    return `s${this.scratchInUse - 1}`;
  }

  /** The slots that each call has to initialize. */
  get slotCount(): number {
    return this.words + this.#scratchCount;
  }

  /** Returns the code that declares temporaries and scratch variables. */
  declarations(): string {
    const scratch = Array.from({ length: this.#scratchCount }, (_, i) => `s${i}`);
    const names = [...this.temporaries, ...scratch];
    const onHeap = scratch.slice(SCRATCH_IN_FRAME);
    // V8 keeps a variable on the heap when a closure refers to it, even one that is never created.
    const capture = onHeap.length === 0 ? '' : `if(0)(()=>[${onHeap.join(',')}]);`;
    return names.length === 0 ? '' : `let ${names.join(',')};${capture}`;
  }

  find(name: string): Variable | undefined {
    for (let i = this.#blocks.length - 1; i >= 0; i--) {
      const variable = this.#blocks[i]!.get(name);
      if (variable !== undefined) return variable;
    }
    return this.parent?.find(name);
  }
}
