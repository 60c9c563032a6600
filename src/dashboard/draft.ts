/** A value in its text field. A value that the user has not edited keeps its bytes, in whichever form it is shown. */
import { computed, signal } from '@preact/signals';
import { editableText, formatHex, parseHex } from './bytes.js';
import { compactJson, formatJson } from './json-text.js';

export type Form = 'json' | 'text' | 'hex';

type Bytes = Uint8Array<ArrayBuffer>;

/** Longer JSON is not formatted, because that many lines make the text field slow. */
const MAX_FORMATTED_CHARACTERS = 512 * 1024;

/** Returns undefined when the bytes cannot be shown in this form. */
function format(bytes: Bytes, form: Form): string | undefined {
  if (form === 'hex') return formatHex(bytes);
  const text = editableText(bytes);
  if (form === 'text' || text === undefined) return text;
  const formatted = text.length > MAX_FORMATTED_CHARACTERS ? undefined : formatJson(text);
  return formatted === undefined || formatted.length > MAX_FORMATTED_CHARACTERS ? undefined : formatted;
}

export class Draft {
  readonly form = signal<Form>('text');
  readonly text = signal('');
  readonly #original: Bytes;
  /** The bytes that were last put into the field, and their text there. */
  readonly #shown = signal({ bytes: new Uint8Array(), text: '' });

  /** The edited value; undefined while the text is not valid in its form. */
  readonly bytes = computed((): Bytes | undefined => {
    const [text, shown] = [this.text.value, this.#shown.value];
    if (text === shown.text) return shown.bytes;
    if (this.form.value === 'hex') return parseHex(text);
    if (this.form.value === 'text') return new TextEncoder().encode(text);
    const compact = compactJson(text);
    if (compact === undefined) return undefined;
    // JSON that was stored on one line is saved on one line.
    return new TextEncoder().encode(shown.bytes.includes(0x0a) ? text : compact);
  });

  /** The forms to which the user can switch. */
  readonly forms = computed((): readonly Form[] => {
    const { value: bytes } = this.bytes;
    if (bytes === undefined) return this.form.value === 'json' ? ['json', 'text'] : ['hex'];
    return [...(['json', 'text'] as const).filter((form) => format(bytes, form) !== undefined), 'hex'];
  });

  constructor(bytes: Bytes = new Uint8Array()) {
    this.#original = bytes;
    this.#shown.value = { bytes, text: '' };
    this.show(this.forms.value[0] ?? 'hex');
  }

  get isChanged(): boolean {
    return this.bytes.value !== this.#original;
  }

  show(form: Form): void {
    const { value: bytes } = this.bytes;
    if (bytes === undefined) {
      // Invalid JSON is still valid text.
      if (this.form.value === 'json' && form === 'text') this.form.value = form;
      return;
    }
    const text = format(bytes, form);
    if (text === undefined) return;
    this.#shown.value = { bytes, text };
    this.text.value = text;
    this.form.value = form;
  }
}
