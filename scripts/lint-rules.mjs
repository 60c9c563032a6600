/** The project's own lint rules, which `.oxlintrc.jsonc` enables. Each forbids the syntax that its selector matches. */
const forbid = (selector, message) => ({
  create: (context) => ({ [selector]: (node) => context.report({ node, message }) }),
});

export default {
  meta: { name: 'quoin' },
  rules: {
    'no-current-date': forbid(
      "NewExpression[callee.name='Date'][arguments.length=0]",
      'Take the time from Env.',
    ),
    'no-double-cast': forbid(
      'TSAsExpression > TSAsExpression.expression > TSUnknownKeyword.typeAnnotation',
      'A cast through unknown switches the types off; narrow the value instead.',
    ),
    'no-private-modifier': forbid(
      "PropertyDefinition[accessibility='private'], MethodDefinition[accessibility='private'][kind!='constructor']",
      'Private state is #private.',
    ),
    'no-system-files': forbid(
      'Literal[value=/^\\u002f(proc|sys)\\b/], TemplateElement[value.raw=/^\\u002f(proc|sys)\\b/]',
      'Only src/env reads /proc and /sys.',
    ),
    'no-reserved-log-field': forbid(
      'CallExpression[callee.property.name=/^(trace|debug|info|warn|error)$/][arguments.length=2] > ObjectExpression > Property[key.name=/^(level|time|node|msg)$/]',
      'Every JSON log line has this key already, and parsers keep only its last value; name the field otherwise.',
    ),
  },
};
