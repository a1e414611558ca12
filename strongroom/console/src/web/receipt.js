// A dropped receipt of a destruction: verified, and printable.

import { ask, call } from './calls.js'
import { h } from './dom.js'
import { quoted } from './format.js'
import { attempt, button, dropZone, field, outcome } from './forms.js'
import { command, icon, section } from './ui.js'

/** The first line is `receipt of   destruction 7`. */
const title = (text) => text.split('\n', 1)[0].replace(/\s+/g, ' ').replace('receipt', 'Receipt')

export function receipt(values) {
  values.ca ??= ask('authority').value
  const verify = async (receipt) => {
    Object.assign(values, { receipt, text: undefined })
    const ca = values.ca?.trim()
    if (!ca) throw new Error('Enter the path of the cluster’s certificate above. Your operators have it as ca.pem.')
    values.text = await call('verify', { receipt, ca })
    values.by = ca
  }
  return section(
    'Verify a receipt',
    field(values, 'ca', 'The cluster’s certificate', { hint: 'ca.pem, on the machine that runs the console' }),
    dropZone(values, 'Receipt', verify),
    outcome(values),
    values.failure &&
      values.receipt &&
      h(
        'p',
        {},
        button('Verify again', () => attempt(values, () => verify(values.receipt))),
      ),
    values.text &&
      !values.failure && [
        h(
          'article',
          { class: 'printed' },
          h('h2', {}, title(values.text)),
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
    command(`strongroom destroy verify ${quoted(values.name ?? 'receipt.json')} --ca ${quoted(values.ca || 'ca.pem')}`),
  )
}
