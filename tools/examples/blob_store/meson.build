project('blob_store', 'cpp', default_options: ['cpp_std=c++20'])
executable('example_blob_store', 'blob_store.cc',
  dependencies: [dependency('grid-admin'), dependency('grid-http')])
