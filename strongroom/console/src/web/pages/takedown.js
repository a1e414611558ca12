// Takedown lists, for operators: the dry run, an approval, and the receipt.

import { confirm } from '../actions.js'
import { again, ask, call } from '../calls.js'
import { h } from '../dom.js'
import { quoted } from '../format.js'
import { attempt, button, dropZone, field, form, save } from '../forms.js'
import { receipt } from '../receipt.js'
import { command, heading, problem, section } from '../ui.js'

const order = { within: '', reason: '', after: '1d' }
const [record, fetched, verified] = [{}, {}, {}]

const chosen = ({ list, within, reason, after }) => ({ list, within, reason, after })
const output = (text) => text && h('pre', { class: 'text' }, h('code', {}, text))

function list(all) {
  const asked = chosen(order)
  const { within, reason, after } = asked
  const run = `destroy begin --reason ${quoted(reason)} --after ${quoted(after)} --erase-list ${quoted(order.name ?? 'FILE')}${within && ` --in ${quoted(within)}`}`
  const rehearse = async () => {
    Object.assign(order, { rehearsed: undefined, text: undefined })
    const asked = chosen(order)
    if (asked.list === undefined) throw new Error('Choose a list first.')
    Object.assign(order, { text: await call('operator', { rehearse: asked }), rehearsed: asked })
  }
  const approve = () =>
    confirm({
      title: 'Approve this destruction?',
      effects: [
        `Once two operators have approved, and ${after} has passed, the records are erased for good.`,
        ['warn', 'All else that was deleted in the cluster is destroyed too, and earlier backups no longer open.'],
      ],
      run,
      act: async () => {
        Object.assign(order, {
          text: await call('operator', { approve: { order: asked, rehearsed: order.text } }),
          rehearsed: undefined,
        })
        again(all)
      },
      confirm: 'Approve it',
      done: 'Your approval is recorded.',
    })
  const saveAll = async () => save('dry-run.txt', await call('operator', { rehearse_in_full: asked }))
  const isRehearsed =
    order.rehearsed && order.text && Object.keys(asked).every((it) => order.rehearsed[it] === asked[it])
  return section(
    'Erase a list',
    dropZone(order, 'Takedown list', (list) => Object.assign(order, { list, text: undefined })),
    form(
      order,
      'Dry run',
      rehearse,
      field(order, 'reason', 'Reason', { required: true }),
      field(order, 'after', 'Waiting time', { required: true }),
      field(order, 'within', 'Bucket, if the list names none'),
    ),
    command(`strongroom ${run} --dry-run`),
    output(order.text),
    isRehearsed &&
      h(
        'p',
        { class: 'buttons' },
        button('Approve…', approve),
        button('Save all names', () => attempt(order, saveAll)),
      ),
  )
}

export function takedown() {
  const all = ask('operator', { destructions: {} }, 5)
  const locate = async () => {
    record.text = undefined
    record.text = await call('operator', { where: { object: record.object } })
  }
  const download = async () => save('receipt.json', await call('operator', { receipt: { number: +fetched.number } }))
  return [
    h('p', { class: 'label' }, 'Names of every label may appear here'),
    heading('Take down', 'Each operator approves in their own console.'),
    list(all),
    section(
      'Copies and other sites',
      form(record, 'Find', locate, field(record, 'object', 'Record', { required: true, placeholder: 'BUCKET/KEY' })),
      command(`strongroom dataset where ${quoted(record.object || 'BUCKET/KEY')}`),
      output(record.text),
    ),
    section(
      'Destructions',
      h('div', {}, problem(all, 'The destructions are not known'), output(all.value)),
      form(
        fetched,
        'Save its receipt',
        download,
        field(fetched, 'number', 'Number', { required: true, pattern: '\\d+' }),
      ),
      command(`strongroom destroy receipt ${quoted(fetched.number || 'NUMBER')}`),
    ),
    receipt(verified),
  ]
}
