// A dropped receipt of a destruction: verified, and printable.

import { ask, call } from './calls.js'
import { h } from './dom.js'
import { quoted } from './format.js'
import { button, dropZone, field, outcome } from './forms.js'
import { command, icon, section } from './ui.js'

export function receipt(values) {
  values.ca ??= ask('authority').value
  const verify = async (receipt) => {
    values.text = undefined
    values.text = await call('verify', { receipt, ca: values.ca ?? '' })
    values.by = values.ca
  }
  return section(
    'Verify a receipt',
    field(values, 'ca', 'The cluster’s certificate', { hint: 'ca.pem, on the machine that runs the console' }),
    dropZone(values, 'Receipt', verify),
    outcome(values),
    values.text &&
      !values.failure && [
        h(
          'article',
          { class: 'printed' },
          h('h3', {}, icon('good'), ` The signature is valid, checked against ${values.by}`),
          h(
            'pre',
            { class: 'text' },
            values.text.split('\n').map((line) => h('code', {}, line)),
          ),
        ),
        h(
          'p',
          {},
          button('Print', () => print()),
        ),
      ],
    command(`strongroom destroy verify ${quoted(values.name ?? 'receipt.json')} --ca ${quoted(values.ca ?? 'ca.pem')}`),
  )
}
