// What a takedown comes to: every name that goes or stays. Stewards and operators see the same table.

import { h } from './dom.js'
import { plural } from './format.js'
import { button, save } from './forms.js'
import { state, table } from './ui.js'

const COLUMNS = [
  { title: 'Line', value: (it) => it.line || '', number: true },
  { title: 'Name', value: (it) => it.name },
  { title: 'Result', value: (it) => it.result, show: (it) => state(it.level, it.result) },
  { title: 'In', value: (it) => it.places },
]

/** `add` selects the related names too. */
export function resolution({ rows, remarks, related, csv }, add) {
  if (!rows.length) return []
  const results = [...new Set(rows.map((it) => it.result))]
  const filters = results.map((name) => ({ name, keeps: (it) => it.result === name }))
  return [
    remarks.map((it, at) => h('p', { class: at > 0 && 'why' }, at > 0 ? it : h('strong', {}, it))),
    table('names', { columns: COLUMNS, rows, what: 'names', filters }),
    add &&
      related > 0 &&
      h(
        'p',
        { class: 'why' },
        `Sources, equal objects and similar names stay, unless you add them: ${plural(related, 'name')}.`,
      ),
    h(
      'p',
      { class: 'buttons' },
      add && related > 0 && button('Add them', add),
      button('Save all names', () => save('names.csv', `\ufeff${csv}`)),
    ),
  ]
}
