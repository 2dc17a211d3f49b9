from setuptools import Extension, setup

setup(name="letters", version="1", ext_modules=[Extension("letters", ["letters.c"])])
