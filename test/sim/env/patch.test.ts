import { expect, test } from 'vitest';
import { patchHidden, patchMethod } from '../../../sim/patch.js';

class Base {
  read(): string {
    return 'original';
  }
}

test.each<[string, (target: Base) => () => void]>([
  ['patchMethod', (target) => patchMethod(target, 'read', () => () => 'patched')],
  ['patchHidden', (target) => patchHidden(target, 'read', () => 'patched')],
])('after an undone %s of a subclass, a patch of its base class reaches it', (_, patch) => {
  class Derived extends Base {}
  patch(Derived.prototype)();
  const undo = patch(Base.prototype);
  expect(new Derived().read()).toBe('patched');
  undo();
  expect(new Derived().read()).toBe('original');
});
