# The program is built beside this file, so that one configuration serves every bug.
project('planted')
foreach n : ['1', '2', '3']
  test('tap' + n, find_program('t'), args: n, protocol: 'tap', env: ['TAP=1'])
endforeach
